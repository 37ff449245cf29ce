"""The built-in adapter for etcd, with the project's script in front of the server."""

from harness.systems import etcd
from splitbrain.adapters import Place


class Scripted(etcd.Etcd):
    name = "scripted-etcd"

    def command(self, place: Place) -> list[str]:
        return ["bin/start-etcd", *super().command(place)[1:]]


ADAPTER = Scripted()
