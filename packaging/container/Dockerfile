# From the root of the repository: docker build -f packaging/container/Dockerfile -t millrace .

FROM rust:1.95-bookworm AS build
RUN apt-get update && apt-get install -y --no-install-recommends jq
WORKDIR /src
COPY . .
RUN packaging/build --no-deb --out /packages \
 && mkdir /unpacked \
 && tar -C /unpacked --strip-components=1 -xf /packages/millrace-*.tar.gz

FROM debian:bookworm-slim
COPY --from=build /unpacked/bin /usr/local/bin
COPY --from=build /unpacked/share/doc /usr/local/share/doc
COPY packaging/container/entrypoint /usr/local/bin/millrace-entrypoint
COPY packaging/container/healthcheck /usr/local/bin/millrace-healthcheck
# The user ID, /var/lib/kafka/data and /opt/kafka/bin are those of the apache/kafka image. Group 0
# may write too, for platforms that choose the user ID.
RUN useradd --uid 1000 --user-group --create-home millrace \
 && install -d -o millrace -g root -m 770 /var/lib/millrace /var/lib/kafka/data \
 && millrace shims install --program /usr/local/bin/millrace /opt/kafka/bin
ENV PATH=$PATH:/opt/kafka/bin
ENV MILLRACE_METRICS_LISTENER=127.0.0.1:9404
USER 1000:1000
WORKDIR /home/millrace
VOLUME /var/lib/millrace
EXPOSE 9092
HEALTHCHECK --interval=5s --timeout=5s --start-period=5m CMD ["millrace-healthcheck"]
ENTRYPOINT ["millrace-entrypoint"]
