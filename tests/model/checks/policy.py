"""Truthfulness: `policy check` agrees with the model, and so with the traffic of the other checks."""
import json
from urllib.parse import urlencode

from ..programs import concurrently, require, run
from ..routes import container_routes, egress_routes, vip_routes
from ..state import MANAGER
from .base import Check

MAX_QUESTIONS = 24


class Verdicts(Check):
    def __init__(self, cluster, model):
        super().__init__(cluster, model)
        self._round = 0

    def differences(self):
        model = self.model
        if not any(network.rules or network.is_enforced for network in model.networks.values()):
            return
        names = {container.namespace: container.name for container in model.containers.values()}
        routes = [route for route in [*container_routes(model), *vip_routes(model), *egress_routes(model)]
                  if route.backends or route.denied]
        # Other ones at each check.
        self._round += 1
        stride = len(routes) // MAX_QUESTIONS + 1
        asked = routes[self._round % stride::stride]
        verdicts = concurrently(lambda index: self._allows(asked[index], names.get(asked[index].client, 'host')), range(len(asked)))
        yield from (f'{route}: policy check says allowed={verdicts[index]}' for index, route in enumerate(asked)
                    if verdicts[index] == route.denied)

    def _allows(self, route, client):
        address = f'[{route.address}]' if ':' in route.address else route.address
        query = urlencode({'network': route.network.name, 'from': client,
                           'to': f'{route.service.name if route.service else address}:{route.port}/{route.protocol}'})
        answer = run('curl', '-sSf', '--unix-socket', self.cluster.node_file(MANAGER, 'api.sock'),
                     f'http://localhost/v1/policy/check?{query}')
        return all(one['verdict']['allowed'] for one in json.loads(require(answer)))
