"""Kafka's jars, in the cache that `millrace bench` fills, and the commands that run them."""

import os
import re
import subprocess
from pathlib import Path

KAFKA = Path(__file__).resolve().parent.parent / "kafka"
VERSION = re.findall(r"<kafka.version>(.+)<", (KAFKA / "pom.xml").read_text())[0]
CACHE = Path(os.environ.get("MILLRACE_BENCH_CACHE", Path.home() / ".cache/millrace")).absolute()
# The options of Kafka's operations manual, as in bench/src/target/kafka.rs.
SERVER = (
    "-Xms2g -Xmx2g -XX:MetaspaceSize=96m -XX:+UseG1GC -XX:MaxGCPauseMillis=20 "
    "-XX:InitiatingHeapOccupancyPercent=35 -XX:G1HeapRegionSize=16M -XX:MinMetaspaceFreeRatio=50 "
    "-XX:MaxMetaspaceFreeRatio=80 -XX:+ExplicitGCInvokesConcurrent"
)


def maven(folder: Path, *arguments: str) -> None:
    command = ["mvn", "-q", "-B", "-f", str(KAFKA / "pom.xml"), f"-DoutputDirectory={folder}"]
    subprocess.run([*command, *arguments], check=True)


def kafka_lib() -> Path:
    folder = Path(os.environ.get("MILLRACE_KAFKA_LIB", CACHE / f"kafka-{VERSION}/lib")).absolute()
    if not folder.exists():
        maven(folder, "dependency:copy-dependencies")
    return folder


def mirrormaker_lib() -> Path:
    """The jars that MirrorMaker needs beside Kafka's."""
    folder = CACHE / f"connect-mirror-{VERSION}"
    for name in ("connect-mirror", "connect-mirror-client"):
        if not (folder / f"{name}-{VERSION}.jar").exists():
            maven(folder, "dependency:copy", f"-Dartifact=org.apache.kafka:{name}:{VERSION}")
    return folder


def java(main: str, options: str = "-Xmx512m", *libs: Path) -> list[str]:
    class_path = ":".join(f"{it}/*" for it in (kafka_lib(), *libs))
    logging = f"-Dlog4j2.configurationFile={KAFKA}/log4j2.xml"
    return ["java", *options.split(), logging, "-cp", class_path, main]
