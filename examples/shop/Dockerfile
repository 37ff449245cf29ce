# All three images come from Debian's packages, so that they can also be built where no image registry is reachable.
ARG BASE
FROM ${BASE} AS debian
RUN printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d \
 && mkdir -p /usr/share/man/man1 /usr/share/man/man7 && apt-get update -qq
ENV DEBIAN_FRONTEND=noninteractive

FROM debian AS app
RUN apt-get install -y -qq --no-install-recommends python3-celery python3-redis python3-psycopg2
WORKDIR /app
COPY shop.py .
USER nobody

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
COPY schema.sql /
RUN initdb --auth=trust --encoding=UTF8 --wal-segsize=1 && echo 'host all all all trust' >>/data/pg_hba.conf \
 && pg_ctl start && psql -f /schema.sql && pg_ctl stop
STOPSIGNAL SIGINT
CMD ["postgres", "-c", "listen_addresses=*"]
