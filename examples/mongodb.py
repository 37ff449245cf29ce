r"""A MongoDB replica set with its default time-outs: a failover takes 10 s, at times 20.

Install `mongod` on the PATH (conda-forge's `mongodb`, or MongoDB's own packages) and `pip install pymongo`.
Partitions need root.

    splitbrain test --system examples/mongodb.py --nodes 3 --workload g-set --rate 30 \
        --nemesis partition:isolated-leader --recovery-s 20

That is valid. With `--option 'config={"safe": false}'` a primary that is cut off acknowledges writes and
later rolls them back.
"""

from functools import cache
from typing import Any

from pymongo import MongoClient
from pymongo.client_session import ClientSession
from pymongo.errors import NotPrimaryError, PyMongoError, ServerSelectionTimeoutError
from pymongo.read_concern import ReadConcern
from pymongo.write_concern import WriteConcern

from splitbrain.adapters import RefusedError

Document = dict[str, Any]

port = 27017
programs = ["mongod"]
settings = {"safe": "true (default): w=majority and linearizable reads; false: w=1 and local reads"}
__splitbrain__ = {
    "workloads": ["register", "g-set", "txn-list-append", "bank"],
    "unknown_errors": (PyMongoError,),
}

# NotWritablePrimary, NotPrimaryNoSecondaryOk, NotPrimaryOrSecondary. The driver raises NotPrimaryError for
# a step-down in the middle of a write too, with other codes: such a write may survive.
REFUSALS = {10107, 13435, 13436}
UNAVAILABLE = 11  # ask another node; for a `cas`, False would say that the comparison failed
CONFLICT = 30


def command(place: Any) -> list[str]:
    return [
        "mongod",
        "--replSet=splitbrain",
        f"--bind_ip={place.address}",
        f"--port={port}",
        f"--dbpath={place.folder}",
        "--nounixsocket",
        "--quiet",
        "--oplogSize=64",
        "--wiredTigerCacheSizeGB=0.25",
        "--setParameter=diagnosticDataCollectionEnabled=false",
    ]


def connect(host: str, port: int) -> MongoClient[Document]:
    """Talk to this member alone, and never send a request twice."""
    return MongoClient(
        host,
        port,
        directConnection=True,
        retryReads=False,
        retryWrites=False,
        serverSelectionTimeoutMS=1000,
        connectTimeoutMS=1000,
        socketTimeoutMS=5000,
    )


monitor = cache(connect)


def hello(host: str, port: int) -> Document:
    return monitor(host, port).admin.command("hello")


def setup(members: dict[str, tuple[str, int]]) -> None:
    first = members["n0"]
    if "setName" not in hello(*first):
        hosts = [{"_id": i, "host": f"{host}:{port}"} for i, (host, port) in enumerate(members.values())]
        monitor(*first).admin.command("replSetInitiate", {"_id": "splitbrain", "members": hosts})
    # Until a primary is elected this raises, and setup is called again.
    primary = next((member for member in members.values() if hello(*member)["isWritablePrimary"]), first)
    db = monitor(*primary).test
    if not db.list_collection_names():
        db.create_collection("data", write_concern=WriteConcern(w=len(members)))


def ready(host: str, port: int) -> bool:
    state = hello(host, port)
    return bool(state["isWritablePrimary"] or (state["secondary"] and "primary" in state))


def leads(host: str, port: int) -> int | bool:
    state = hello(host, port)
    return state["isWritablePrimary"] and int(str(state["electionId"])[8:], 16)  # the id ends in the term


class Client:
    config: Document

    def open(self, host: str, port: int) -> None:
        self.safe = self.config.get("safe", True)
        self.mongo = connect(host, port)
        self.data = self.mongo.test.get_collection(
            "data",
            write_concern=WriteConcern(w="majority" if self.safe else 1),
            read_concern=ReadConcern("linearizable" if self.safe else "local"),
        )

    def invoke(self, op: Document) -> Any:
        # On a direct connection the driver would let a secondary answer reads.
        if not self.mongo.admin.command("hello")["isWritablePrimary"]:
            raise RefusedError(UNAVAILABLE, "not the primary")
        if op["type"] in ("txn", "transfer"):
            return self.transact(op)
        try:
            return self.single(op)
        except ServerSelectionTimeoutError as error:
            raise RefusedError(UNAVAILABLE, "never sent") from error
        except NotPrimaryError as error:
            if isinstance(error.details, dict) and error.details.get("code") in REFUSALS:
                raise RefusedError(UNAVAILABLE, "not the primary") from error
            raise

    def single(self, op: Document) -> Any:
        match op:
            case {"type": "read", "key": key}:
                return (self.data.find_one({"_id": key}) or {}).get("value")
            case {"type": "read"}:  # the set is one document, because a linearizable read covers only one
                return (self.data.find_one({"_id": "set"}) or {}).get("value", [])
            case {"type": "add", "element": element}:
                self.data.update_one({"_id": "set"}, {"$addToSet": {"value": element}}, upsert=True)
            case {"type": "write", "key": key, "value": value}:
                self.data.update_one({"_id": key}, {"$set": {"value": value}}, upsert=True)
            case {"type": "cas", "key": key, "from": old, "to": new}:
                result = self.data.update_one({"_id": key, "value": old}, {"$set": {"value": new}})
                if result.matched_count == 1:
                    return True
                # A deposed primary may have compared a stale value, so confirm the mismatch with a read.
                if self.single({"type": "read", "key": key}) == old:
                    raise RefusedError(CONFLICT, "the value has changed since the comparison")
                return False
        return True

    def transact(self, op: Document) -> Any:
        with self.mongo.start_session() as session:  # aborts what is not committed
            session.start_transaction(
                ReadConcern("snapshot" if self.safe else "local"), self.data.write_concern
            )
            try:
                if op["type"] == "txn":
                    answer: Any = [self.step(session, *step) for step in op["txn"]]
                else:
                    answer = self.change(session, op["from"], {"$inc": {"value": -op["amount"]}}) >= 0
                    self.change(session, op["to"], {"$inc": {"value": op["amount"]}})
            except PyMongoError:  # no commit was sent
                return False
            if answer is not False:
                session.commit_transaction()
            return answer

    def step(self, session: ClientSession, kind: str, key: int, value: Any) -> list[Any]:
        if kind == "r":  # a read writes too: MongoDB's snapshot isolation alone allows write skew
            return [kind, key, self.change(session, key, {"$inc": {"reads": 1}})]
        self.change(session, key, {"$push" if kind == "append" else "$set": {"value": value}})
        return [kind, key, value]

    def change(self, session: ClientSession, key: int, update: Document) -> Any:
        """Update or create a document, and return its new value."""
        after = self.data.find_one_and_update(
            {"_id": key}, update, upsert=True, return_document=True, session=session
        )
        return (after or {}).get("value")

    def close(self) -> None:
        self.mongo.close()
