"""The links between the nodes. Clients and the name server always reach every node."""

from tests.harness.proxy import Proxy
from tests.harness.servers import free_port, shim


class Network:
    """A program keeps each port that it has drawn, so its sequences use their networks again."""

    spare = []

    def __init__(self):
        self.ports = [free_port() for _ in range(4)]  # of the name server and the nodes
        self.links = {}  # (the calling node's port, the port that it calls): proxy
        self.blocked = []

    @classmethod
    def take(cls):
        try:
            return cls.spare.pop()
        except IndexError:
            return cls()

    def give_back(self):
        self.heal()
        self.spare.append(self)

    def keep(self, proxy):
        """The proxies last as long as the program."""

    def attach(self, node):
        """From its next start on, it reaches the other nodes through proxies, without knowing it."""
        node.env["LD_PRELOAD"] = f"{node.env.get('LD_PRELOAD', '')} {shim('route_shim.c')}"
        for port in (other + i for other in self.ports[1:] if other != node.port for i in (0, 1)):
            if (node.port, port) not in self.links:
                self.links[node.port, port] = Proxy(self, f"127.0.0.1:{port}")
            node.env[f"ROUTE_{port}"] = str(self.links[node.port, port].port)

    def isolate(self, node):
        self._block(lambda caller, port: node.port in (caller, port, port - 1))

    def block_client_port(self, node):
        self._block(lambda caller, port: port == node.port)

    def _block(self, is_meant):
        self.blocked += [proxy for ends, proxy in self.links.items() if is_meant(*ends)]
        for proxy in self.blocked:
            proxy.partition()

    def heal(self):
        """What was held back is lost."""
        for proxy in self.blocked:
            proxy.disconnect()
            proxy.heal()
        self.blocked = []
