# The images of all stacks, from Debian's packages. The library under test is mounted, so that its version can vary.
ARG BASE
FROM ${BASE} AS debian
RUN printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d \
 && mkdir -p /usr/share/man/man1 /usr/share/man/man7 && apt-get update -qq
ENV DEBIAN_FRONTEND=noninteractive

FROM debian AS python
RUN apt-get install -y -qq --no-install-recommends python3
ENV PYTHONPATH=/libraries PYTHONUNBUFFERED=1

FROM debian AS node
RUN apt-get install -y -qq --no-install-recommends nodejs
ENV NODE_PATH=/libraries/node_modules

FROM debian AS nginx
RUN apt-get install -y -qq --no-install-recommends nginx-light

FROM debian AS redis
RUN apt-get install -y -qq --no-install-recommends redis-server
USER redis
WORKDIR /var/lib/redis
CMD ["redis-server", "--protected-mode", "no", "--appendonly", "yes", "--appendfsync", "always"]

FROM debian AS db
RUN apt-get install -y -qq --no-install-recommends postgresql \
 && ln -s /usr/lib/postgresql/*/bin/* /usr/local/bin/ && install -d -o postgres -m 700 /data
USER postgres
ENV PGDATA=/data
RUN initdb --auth=trust --encoding=UTF8 --wal-segsize=1 && echo 'host all all all trust' >>/data/pg_hba.conf \
 && pg_ctl start && psql -c 'CREATE TABLE accepted (n int PRIMARY KEY); CREATE TABLE done (n int PRIMARY KEY)' && pg_ctl stop
STOPSIGNAL SIGINT
CMD ["postgres", "-c", "listen_addresses=*"]

FROM debian AS haproxy
RUN apt-get install -y -qq --no-install-recommends haproxy
USER haproxy

FROM debian AS nats
RUN apt-get install -y -qq --no-install-recommends nats-server
USER nobody
