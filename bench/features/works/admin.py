"""Metadata, topics and their settings."""

from ..process import until
from ..trial import Trial, expect, work
from ..wire import Struct, decode, request


def create_settled(trial: Trial, count: int, width: int, configs: dict[str, str]) -> list[str]:
    """Millrace prepares the partitions' first files in the background, as create-topics counts."""
    topics = trial.create(count, width, configs)
    if not trial.is_peer:
        trial.broker.process.settle(60)
    return topics


def create_once(trial: Trial, count: int, width: int, configs: dict[str, str]) -> list[str]:
    """Kafka needs minutes to create and delete thousands of partitions."""
    if trial.n not in trial.broker.kept:
        trial.broker.kept[trial.n] = create_settled(trial, count, width, configs)
        trial.topics.clear()
    return trial.broker.kept[trial.n]


def repeat(trial: Trial, times: int, api: str, **fields: object) -> list[Struct]:
    """Measures one request many times, and returns the distinct responses."""
    requests = [request(api, **fields)] * trial.scaled(times)
    with trial.measured():
        responses = trial.connection.exchange(requests)
    return [decode(api, it) for it in set(responses)]


@work("metadata", 500, "500 Metadata requests for {n} partitions in 5 topics")
def metadata(trial: Trial) -> None:
    width = max(1, trial.n // 5)
    topics = [{"Name": it} for it in create_once(trial, 5, width, {})]
    for response in repeat(trial, 500, "Metadata", Topics=topics):
        expect([len(it["Partitions"]) for it in response["Topics"]], [width] * 5, "partitions")


@work("describe-configs", 50, "50 DescribeConfigs requests for {n} topics")
def describe_configs(trial: Trial) -> None:
    topics = create_once(trial, trial.n, 1, {"retention.ms": "123456789"})
    resources = [{"ResourceType": 2, "ResourceName": it} for it in topics]
    for response in repeat(trial, 50, "DescribeConfigs", Resources=resources):
        values = [it["Value"] for result in response["Results"] for it in result["Configs"]]
        expect(values.count("123456789"), trial.n, "topics with their setting")


@work("create-topics", 50, "Create {n} topics in one request", fsync=True)
def create_topics(trial: Trial) -> None:
    def is_prepared() -> bool:
        first_files = trial.broker.data.glob(f"{trial.name}-*/*.next")
        return trial.is_peer or len(list(first_files)) == trial.n

    with trial.measured(is_done=is_prepared):
        topics = trial.create(trial.n, 1, {})
    expect(trial.offsets(topics), [0] * trial.n, "end offsets")


@work(
    "delete-topics", 50, "Delete {n} topics in one request, until their files are gone", fsync=True
)
def delete_topics(trial: Trial) -> None:
    topics = set(create_settled(trial, trial.n, 1, {}))
    until(lambda: len(list(trial.broker.data.glob(f"{trial.name}-*"))) == trial.n, "directories")
    with trial.measured():
        trial.delete_topics()
    expect(topics & {it["Name"] for it in trial.call("Metadata")["Topics"]}, set(), "topics left")
