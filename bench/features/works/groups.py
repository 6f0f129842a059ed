"""Groups of all kinds, and transactions."""

import base64
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Producer

from .. import records
from ..process import TIMEOUT_S, until
from ..trial import NO_FSYNC, Trial, expect, work
from ..wire import Struct, decode, request


def commit_request(group: str, topic: str, partitions: int, offset: int) -> bytes:
    offsets = [{"PartitionIndex": it, "CommittedOffset": offset} for it in range(partitions)]
    return request("OffsetCommit", GroupId=group, Topics=[{"Name": topic, "Partitions": offsets}])


def new_groups(trial: Trial, count: int) -> list[str]:
    """Waits until their coordinator is loaded."""
    names = [f"{trial.name}-{it}" for it in range(count)]
    until(lambda: trial.call("FindCoordinator", Key=names[0]), "the coordinator")
    until(lambda: [trial.call("OffsetFetch", GroupId=it) for it in names], "the coordinator")
    return names


def member_id() -> str:
    return base64.urlsafe_b64encode(uuid.uuid4().bytes).decode().rstrip("=")


@work("offset-commits", 100, "20 clients commit {n} offsets each", fsync=True)
def offset_commits(trial: Trial) -> None:
    topic, groups = trial.topic(), new_groups(trial, 20)
    clients = [trial.connect() for _ in groups]
    requests = [[commit_request(it, topic, 1, at + 1) for at in range(trial.n)] for it in groups]
    with trial.measured(), ThreadPoolExecutor(len(clients)) as pool:
        responses = list(pool.map(lambda client, it: client.exchange(it), clients, requests))
    for response in {it for of_client in responses for it in of_client}:
        decode("OffsetCommit", response)
    for group in groups:
        [found] = trial.call("OffsetFetch", GroupId=group)["Topics"]
        expect(found["Partitions"][0]["CommittedOffset"], trial.n, "the committed offset")


class Member:
    """Of a consumer or streams group. It takes and releases its partitions at once."""

    def __init__(self, trial: Trial, api: str, group: str, topic: str) -> None:
        self.trial = trial
        self.api = api
        self.identity = {"GroupId": group, "MemberId": member_id()}
        self.epoch = 0
        self.owned: list[int] = []
        self.news: Struct = {"SubscribedTopicNames": [topic], "TopicPartitions": []}
        if api == "StreamsGroupHeartbeat":
            topology = {"Subtopologies": [{"SubtopologyId": "0", "SourceTopics": [topic]}]}
            self.news = {"Topology": topology, "ProcessId": str(uuid.uuid4()), "ClientTags": []}
            self.news |= {"ActiveTasks": [], "StandbyTasks": [], "WarmupTasks": []}
        self.news["RebalanceTimeoutMs"] = 60_000

    def heartbeat(self) -> None:
        response = self.trial.call(self.api, MemberEpoch=self.epoch, **self.identity, **self.news)
        self.epoch = response["MemberEpoch"]
        self.news = {}
        if (assigned := response.get("ActiveTasks")) is not None:
            self.news = {"ActiveTasks": assigned, "StandbyTasks": [], "WarmupTasks": []}
        elif response.get("Assignment"):
            self.news = response["Assignment"]
            assigned = self.news["TopicPartitions"]
        if assigned is not None:
            self.owned = [partition for it in assigned for partition in it["Partitions"]]


GROUPS = "{n} %s groups of 10 members form, send 20 rounds of heartbeats, and leave"


@work("consumer-groups", 5, GROUPS % "consumer", "ConsumerGroupHeartbeat", fsync=True)
@work("streams-groups", 5, GROUPS % "streams", "StreamsGroupHeartbeat", fsync=True)
def rebalance(trial: Trial, api: str) -> None:
    topic = trial.topic(30)
    groups = [
        [Member(trial, api, it, topic) for _ in range(10)] for it in new_groups(trial, trial.n)
    ]

    def beat(members: list[Member]) -> bool:
        for member in members:
            member.heartbeat()
        owned = sorted(partition for it in members for partition in it.owned)
        return owned == list(range(30)) and all(len(it.owned) == 3 for it in members)

    with trial.measured():
        # The rounds that a rebalance needs are among the 20, unless it needs more.
        for _ in range(19):
            for members in groups:
                beat(members)
        until(lambda: all(list(map(beat, groups))), "balanced groups")
        for member in (it for members in groups for it in members):
            trial.call(api, MemberEpoch=-1, **member.identity)


@work("share-group", 100_000, "A share consumer accepts {n} records, 500 at a time", fsync=True)
def share_group(trial: Trial) -> None:
    topic, [group] = trial.topic(1, {"flush.messages": NO_FSYNC}), new_groups(trial, 1)
    trial.configure(group, "share.auto.offset.reset", "earliest", resource_type=32)
    member: Struct = {"GroupId": group, "MemberId": member_id()}
    state: Struct = {"MemberEpoch": 0, "SubscribedTopicNames": [topic]}
    acquired: list[Struct] = []
    epoch = 0

    def heartbeat() -> bool:
        nonlocal state
        response = trial.call("ShareGroupHeartbeat", **member, **state)
        state = {"MemberEpoch": response["MemberEpoch"]}
        return bool(response["Assignment"] and response["Assignment"]["TopicPartitions"])

    def session() -> Struct:
        nonlocal epoch
        ends = ("FirstOffset", "LastOffset")
        accepted = [{end: it[end] for end in ends} | {"AcknowledgeTypes": [1]} for it in acquired]
        partitions = [{"AcknowledgementBatches": accepted}]
        topics = [{"TopicId": trial.topics[topic], "Partitions": partitions}]
        epoch += 1
        return member | {"ShareSessionEpoch": epoch - 1, "Topics": topics}

    def poll() -> int:
        nonlocal acquired
        limits = {"MaxWaitMs": 500, "MinBytes": 1, "MaxRecords": 500, "BatchSize": 500}
        found = trial.call("ShareFetch", **session(), **limits)["Responses"]
        acquired = [
            it for of in found for part in of["Partitions"] for it in part["AcquiredRecords"]
        ]
        expect({it["DeliveryCount"] for it in acquired} - {1}, set(), "repeated deliveries")
        return sum(it["LastOffset"] - it["FirstOffset"] + 1 for it in acquired)

    # The first poll loads the partition's state, and is not measured.
    batches = max(1, trial.n // 100)
    requests = records.produce_requests(topic, records.samples(trial, 100, 100), batches + 5)
    records.check_produced(trial.connection.exchange(requests[:5]))
    until(heartbeat, "an assignment")
    count = until(poll, "records")
    records.check_produced(trial.connection.exchange(requests[5:], 5))
    heartbeat()
    with trial.measured():
        deadline = time.monotonic() + TIMEOUT_S
        while count < len(requests) * 100 and time.monotonic() < deadline:
            count += poll()
        trial.call("ShareAcknowledge", **session() | {"ShareSessionEpoch": -1})
    expect(count, len(requests) * 100, "accepted records")
    trial.call("ShareGroupHeartbeat", **member, MemberEpoch=-1)


def transact(client: Producer, topic: str, values: list[bytes], commits: list[bool]) -> None:
    for is_commit in commits:
        client.begin_transaction()
        for value in values:
            client.produce(topic, value)
        expect(client.flush(60), 0, "unsent records")
        (client.commit_transaction if is_commit else client.abort_transaction)(60)


def transactional_producers(trial: Trial, topic: str) -> list[Producer]:
    """Ten, which have each committed one record."""
    settings: dict[str, str | int] = {"retry.backoff.ms": 10, "linger.ms": 1000}
    ids = [f"{trial.name}-{it}" for it in range(10)]
    clients = [records.producer(trial, topic, settings | {"transactional.id": it}) for it in ids]
    with ThreadPoolExecutor(10) as pool:
        list(pool.map(lambda it: it.init_transactions(120), clients))
        list(pool.map(lambda it: transact(it, topic, [b"first"], [True]), clients))
    return clients


def run_transactions(
    trial: Trial, clients: list[Producer], topic: str, size: int, commits: list[bool]
) -> int:
    """Returns the end offset, which includes a marker for each transaction."""
    values = list(records.lines(size))
    with ThreadPoolExecutor(10) as pool:
        list(pool.map(lambda it: transact(it, topic, values, commits), clients))
    end = 10 * (2 + len(commits) * (size + 1))
    until(lambda: trial.count(topic) == end, "all records and markers", 0.01)
    return end


@work("transactions", 20, "10 producers commit {n} transactions of 10 records each", fsync=True)
def transactions(trial: Trial) -> None:
    topic = trial.topic()
    clients = transactional_producers(trial, topic)
    with trial.measured():
        run_transactions(trial, clients, topic, 10, [True] * trial.n)


@work(
    "read-committed",
    10,
    "Read {n} transactions of each of 10 producers 50 times; a quarter is aborted",
)
def read_committed(trial: Trial) -> None:
    topic, commits = trial.topic(), [it % 4 > 0 for it in range(trial.n)]
    end = run_transactions(trial, transactional_producers(trial, topic), topic, 200, commits)
    offsets, aborted = [0], set()
    while offsets[-1] < end:
        found = records.fetch(trial.connection, topic, offsets[-1], level=1)
        aborted |= {it["FirstOffset"] for it in found["AbortedTransactions"]}
        offsets += [it.end for it in records.batches(found["Records"])][-1:]
    expect(len(aborted), 10 * commits.count(False), "aborted transactions")
    requests = [records.fetch_request(topic, it, level=1) for it in offsets[:-1]]
    wanted = [len(it) for it in trial.connection.exchange(requests)]
    expect(min(wanted) > 100, True, "every response has records")
    sizes = []
    with trial.measured():
        for message in requests * trial.scaled(50):
            trial.connection.send(message)
            sizes.append(len(trial.connection.receive()))
    expect(sizes, wanted * trial.scaled(50), "sizes of the responses")
