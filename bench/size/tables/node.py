"""What a node spends by the networks, services and containers it has."""
from measure import Table, cluster

AT_REST, ATTACH, DETACH, WEIGHT = "at rest, % of a core", "a container comes, CPU ms", "a container goes, CPU ms", "weight of one endpoint, CPU ms"


def tables(quick):
    rest = 6 if quick else 20
    yield services([100, 300, 1000] if quick else [300, 1000, 3000], rest)
    yield networks([5, 15, 45] if quick else [10, 30, 100], rest)
    yield containers([10, 30, 90] if quick else [20, 60, 200], rest)


def come_and_go(table, size, node, paths, network, idle, aim):
    """Attaches containers one after the other, and takes them off."""
    table.add(ATTACH, size, node.cost(
        [lambda path=path: node.post("/v1/attach", {"network": network, "netns": path, "service": "s0"}) for path in paths], idle), aim)
    table.add(DETACH, size, node.cost(
        [lambda path=path: node.post("/v1/detach", {"network": network, "netns": path}) for path in paths], idle), aim)


def services(sizes, rest):
    table = Table("Services on one network, two endpoints each on another node, 10 containers here", "services", sizes)
    with cluster("szs", 2) as made:
        manager, node = made.nodes
        manager.post("/v1/networks", {"name": "app", "subnet": "10.40.0.0/16"})
        have = 0
        paths = [made.container(f"x{number}") for number in range(5)]
        for size in sizes:
            new = [f"s{number}" for number in range(have, size)]
            manager.all([("POST", "/v1/services", {"name": name, "network": "app", "ports": ["80"]}) for name in new])
            made.endpoints(1, "app", new, 2)
            if have == 0:
                for number in range(10):
                    node.post("/v1/attach", {"network": "app", "netns": made.container(f"c{number}"), "service": "s0"})
            have = size
            endpoint = next(one["id"] for one in node.get("/v1/endpoints") if one["name"] == "s7-0")
            node.settle()
            idle = node.rest(rest)
            table.add(AT_REST, size, idle, "3")
            come_and_go(table, size, node, paths, "app", idle, "100")
            table.add(WEIGHT, size, node.cost(manager.weights(endpoint), idle))
    return table


def networks(sizes, rest):
    table = Table("Networks on a node, one service and one container each", "networks", sizes)
    with cluster("szn", 2) as made:
        manager, node = made.nodes
        have = 0

        def make(number):
            manager.post("/v1/networks", {"name": f"n{number}", "subnet": f"10.{60 + number // 250}.{number % 250}.0/24"})
            manager.post("/v1/services", {"name": "s0", "network": f"n{number}", "ports": ["80"]})

        for size in sizes:
            for number in range(have, size + 5):
                if number >= have + 5 or have == 0:
                    make(number)
            paths = {number: made.container(f"c{number}") for number in range(have, size)}
            before = node.spent()
            for number, path in paths.items():
                node.post("/v1/attach", {"network": f"n{number}", "netns": path, "service": "s0"})
            have = size
            node.settle()
            table.add("each of them made, one by one, CPU ms", size, 1000 * (node.spent() - before) / len(paths))
            idle = node.rest(rest)
            table.add(AT_REST, size, idle, "3")
            extra = [made.container(f"x{size}n{number}") for number in range(5)]
            come_and_go(table, size, node, extra, "n0", idle, "100")
            table.add("first container of a network, CPU ms", size, node.cost(
                [lambda number=number: node.post("/v1/attach", {"network": f"n{size + number}", "netns": extra[number], "service": "s0"})
                 for number in range(5)], idle), "100")
            table.add("last container of a network, CPU ms", size, node.cost(
                [lambda number=number: node.post("/v1/detach", {"network": f"n{size + number}", "netns": extra[number]})
                 for number in range(5)], idle), "100")
            endpoint = next(one["id"] for one in node.get("/v1/endpoints") if one["nodeId"] == made.ids["node2"] and one.get("serviceId"))
            table.add(WEIGHT, size, node.cost(manager.weights(endpoint), idle))
    return table


def containers(sizes, rest):
    table = Table("Containers of one network on a node, 20 services", "containers", sizes)
    with cluster("szc", 2) as made:
        manager, node = made.nodes
        manager.post("/v1/networks", {"name": "app", "subnet": "10.40.0.0/16"})
        for number in range(20):
            manager.post("/v1/services", {"name": f"s{number}", "network": "app", "ports": ["80"]})
        have = 0
        extra = [made.container(f"x{number}") for number in range(5)]
        for size in sizes:
            for number in range(have, size):
                node.post("/v1/attach", {"network": "app", "netns": made.container(f"c{number}"), "service": f"s{number % 20}"})
            have = size
            node.settle()
            idle = node.rest(rest)
            table.add(AT_REST, size, idle, "3")
            come_and_go(table, size, node, extra, "app", idle, "100")
    return table
