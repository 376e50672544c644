"""A page in headless Chromium. The node pays for the daemon and the page's server; the browser is not counted."""
import json
import os
import re
import shlex
import subprocess
import sys
import time

from measure import cluster, inside, report, spent, until

SECONDS = 15 if "--quick" in sys.argv else 45
DRIVER = "http://127.0.0.1:9515"
# From a key in the search field to the frame after the one that shows what was found.
SEARCH = """const field = document.querySelector('#search'), began = performance.now();
    field.value = 's'; field.dispatchEvent(new Event('input', { bubbles: true }));
    do await new Promise(requestAnimationFrame); while (!document.querySelector('main').textContent.includes('Found'));
    await new Promise(requestAnimationFrame);
    return performance.now() - began;"""


def share(pids):
    before = sum(map(spent, pids))
    time.sleep(SECONDS)
    return 100 * (sum(map(spent, pids)) - before) / SECONDS


def measure(node):
    def drive(path, body):
        return json.loads(inside(node.namespace, f"curl -s --json {shlex.quote(json.dumps(body))} {DRIVER}{path}"))["value"]

    def script(text):
        return drive(f"{session}/execute/sync", {"script": text, "args": []})

    idle = share([node.pid])
    with subprocess.Popen(["nsenter", f"--net={node.namespace}", os.environ.get("OVERLAYNET_OUT", "out") + "/overlaynet", "--socket",
                           f"{node.cluster.directory}/nodes/1/api.sock", "ui"], stdout=subprocess.PIPE, text=True) as ui:
        try:
            address = next(found[0] for line in ui.stdout if (found := re.search(r"http://\S+", line)))
            session = "/session/" + drive("/session", {"capabilities": {"alwaysMatch": {
                "goog:chromeOptions": {"args": ["--headless", "--no-sandbox", "--disable-dev-shm-usage"]}}}})["sessionId"]
            drive(f"{session}/url", {"url": address})
            until("doctor has answered", lambda: "Checks finished at" in script("return document.body.textContent"))
            server = int(subprocess.check_output(["pgrep", "-P", str(ui.pid)]))
            figures = {"idle daemon, % of a core": idle, "an open page adds, % of a core (aim: 1)": share([node.pid, ui.pid, server]) - idle,
                       "a search that finds everything, ms": script(SEARCH)}
            inside(node.namespace, f"curl -s -X DELETE {DRIVER}{session}")
            return figures
        finally:
            ui.terminate()


def main():
    figures = {}
    with cluster("ui", 2) as made:
        node = made.nodes[0]
        made.spawn(node.namespace, f"env TMPDIR={made.directory} chromedriver --port=9515")
        node.cli("network", "create", "--subnet", "10.40.0.0/16", "app")
        for size, numbers in ((10, range(1)), (10000, range(1, 1000))):
            names = [f"s{number}" for number in numbers]
            node.all([("POST", "/v1/services", {"name": name, "network": "app", "ports": ["80"]}) for name in names])
            made.endpoints(2, "app", names, 10)
            node.settle()
            figures |= {f"{size:,} endpoints: {name}": value for name, value in measure(node).items()}
    report("ui", figures)


main()
