"""What input over the limits costs a daemon whose heap may not grow beyond 512 MB."""
import contextlib
import json
import os
from unittest import mock

from measure import Table, cluster


def service(**fields):
    return json.dumps({"name": "web", "network": "app", **fields})


def tables(quick):
    table = Table("Refusals, CPU ms", "requests", [1])
    bodies = {
        "60,000 ports": service(ports=[str(port) for port in range(1, 60001)]),
        "100,000 unknown fields": "{" + ",".join(f'"{number:x}":0' for number in range(100000)) + "}",
        "one field 100,000 times": "{" + ",".join(['"name":""'] * 100000) + "}",
        "10,000 aliases": service(aliases=[f"a{number}" for number in range(10000)]),
        "10,000 labels": service(labels={f"k{number}": "v" for number in range(10000)}),
        "a check of 900 kB": service(health=["exec:" + "x" * 900000]),
        "a name of 900 kB": service(name="x" * 900000),
        "a wrong type of 900 kB": service(ports="x" * 900000),
        "a label of 900 kB": service(labels={"k": "x" * 900000}),
        "100,000 levels": '{"name":' + "[" * 100000,
        "100 MB": " " * 100_000_000,
    }
    with mock.patch.dict(os.environ, DOTNET_GCHeapHardLimit="0x20000000"), cluster("szf", 1) as made:
        node = made.nodes[0]
        node.post("/v1/networks", {"name": "app"})

        def refused(body):
            with contextlib.suppress(RuntimeError, ConnectionError):
                node.post("/v1/services", body)
                raise SystemExit(f"accepted: {body[:80]}")

        for name, body in bodies.items():
            table.add(name, 1, node.cost([lambda: refused(body)], 0, pause=0.1), "1000")
    yield table
