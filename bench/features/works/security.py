"""TLS, logins and ACLs."""

import base64
import hashlib
import hmac
import ssl
from contextlib import closing

from ..process import until
from ..trial import Trial, expect, work
from ..wire import Connection, frame
from . import log
from .admin import repeat

SECURE = """
listeners=PLAINTEXT://127.0.0.1:{plain},SSL://127.0.0.1:{tls},SASL_PLAINTEXT://127.0.0.1:{sasl}
ssl.keystore.type=PEM
ssl.keystore.location={folder}/broker.pem
ssl.enabled.protocols=TLSv1.3
ssl.cipher.suites=TLS_AES_256_GCM_SHA384
sasl.enabled.mechanisms=SCRAM-SHA-256
listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config=\
org.apache.kafka.common.security.scram.ScramLoginModule required;
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
"""
SALT = b"salt of the benchmark"
SALTED = hashlib.pbkdf2_hmac("sha256", b"password", SALT, 4096)
ALL_ACLS = {"ResourceTypeFilter": 1, "PatternTypeFilter": 1, "Operation": 1, "PermissionType": 1}


def trust(trial: Trial) -> ssl.SSLContext:
    return ssl.create_default_context(cafile=trial.file("broker.crt"))


def encrypted(trial: Trial, context: ssl.SSLContext) -> closing[Connection]:
    stream = context.wrap_socket(trial.broker.dial("tls"), server_hostname="127.0.0.1")
    return closing(Connection(stream))


@work("tls-produce", 100, "Produce {n} batches of 500 KB over TLS", settings=SECURE)
def tls_produce(trial: Trial) -> None:
    with encrypted(trial, trust(trial)) as connection:
        log.produce(trial, log.LARGE, via=connection)


@work("tls-fetch", 50, "Fetch {n} MB over TLS", settings=SECURE)
def tls_fetch(trial: Trial) -> None:
    with encrypted(trial, trust(trial)) as connection:
        log.fetch(trial, connection)


@work("tls-handshakes", 50, "Open {n} TLS connections, with a request on each", settings=SECURE)
def tls_handshakes(trial: Trial) -> None:
    context = trust(trial)

    def connect() -> None:
        with encrypted(trial, context) as connection:
            expect(len(connection.call("Metadata", Topics=[])["Brokers"]), 1, "brokers")

    connect()
    with trial.measured():
        for _ in range(trial.n):
            connect()


def log_in(trial: Trial) -> Connection:
    """SCRAM-SHA-256, as in RFC 5802. The server's signature proves that it has accepted."""
    connection = Connection(trial.broker.dial("sasl"))
    [response] = connection.exchange([frame("SaslHandshake", b"\0\x0dSCRAM-SHA-256")])
    expect(response[4:6], b"\0\0", "the error code of SaslHandshake")
    first = f"n={trial.name},r=nonce".encode()
    challenge = bytes(connection.call("SaslAuthenticate", AuthBytes=b"n,," + first)["AuthBytes"])
    final = b"c=biws," + challenge.split(b",")[0]
    signed = b",".join([first, challenge, final])
    key = hmac.digest(SALTED, b"Client Key", "sha256")
    signature = hmac.digest(hashlib.sha256(key).digest(), signed, "sha256")
    proof = base64.b64encode(bytes(a ^ b for a, b in zip(key, signature)))
    last = connection.call("SaslAuthenticate", AuthBytes=final + b",p=" + proof)["AuthBytes"]
    wanted = hmac.digest(hmac.digest(SALTED, b"Server Key", "sha256"), signed, "sha256")
    expect(bytes(last), b"v=" + base64.b64encode(wanted), "the server's signature")
    return connection


def new_user(trial: Trial) -> Connection:
    user = {"Name": trial.name, "Mechanism": 1, "Iterations": 4096, "Salt": SALT}
    trial.call("AlterUserScramCredentials", Upsertions=[user | {"SaltedPassword": SALTED}])
    return trial.cleanup.enter_context(closing(until(lambda: log_in(trial), "the new user")))


@work("logins", 200, "Log in {n} times with SCRAM-SHA-256", settings=SECURE)
def logins(trial: Trial) -> None:
    new_user(trial)
    with trial.measured():
        for _ in range(trial.n):
            log_in(trial).close()


def create_acls(trial: Trial, count: int) -> None:
    """The first lets the trial's user write to its topics. Every second one is for a prefix."""
    names = [trial.name, *(f"other-{it}" for it in range(1, count))]
    allow = {"ResourceType": 2, "Host": "*", "Operation": 4, "PermissionType": 3}
    acls = [
        allow | {"ResourceName": it, "ResourcePatternType": 4 - at % 2, "Principal": f"User:{it}"}
        for at, it in enumerate(names)
    ]
    trial.call("CreateAcls", Creations=acls)
    trial.cleanup.callback(trial.call, "DeleteAcls", Filters=[ALL_ACLS])
    until(lambda: len(trial.call("DescribeAcls", **ALL_ACLS)["Resources"]) == count, "the ACLs")


@work(
    "acl-produce",
    1000,
    "Produce {n} small batches as a user, with half as many ACLs",
    settings=SECURE,
)
def acl_produce(trial: Trial) -> None:
    create_acls(trial, max(1, trial.n // 2))
    log.produce(trial, (1, 100), via=new_user(trial))


@work("describe-acls", 500, "100 DescribeAcls requests for {n} ACLs", settings=SECURE)
def describe_acls(trial: Trial) -> None:
    create_acls(trial, trial.n)
    for response in repeat(trial, 100, "DescribeAcls", **ALL_ACLS):
        expect(sum(len(it["Acls"]) for it in response["Resources"]), trial.n, "ACLs")
