"""Ownership: no address is assigned twice, and each is the one that was asked for or lies in its network's range."""
from ipaddress import ip_address, ip_network

from .base import Check


class Addresses(Check):
    def after_step(self, subject, was_settled):
        owners = {network.gateway(family): 'the gateway' for network in self.model.networks.values() for family in network.families}
        holders = [(f'service {s.name}', s) for s in self.model.services.values()]
        holders += [(f'container {e.container.name}', e) for e in self.model.endpoints.values()]
        for name, holder in holders:
            for family, address in holder.addresses.items():
                allowed = _allowed_range(holder, family)
                if not address or ip_address(address) not in allowed:
                    yield f'{name} has the address {address}, which is not in {allowed}'
                elif owners.setdefault(address, name) != name:
                    yield f'{address} belongs to both {owners[address]} and {name}'


def _allowed_range(holder, family):
    if holder.fixed_host:
        return ip_network(holder.network.address(holder.fixed_host, family))
    return ip_network(f'{holder.network.address(0, family)}/{25 if family == 4 else 64}')
