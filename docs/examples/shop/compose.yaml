# A reverse proxy, an application and its database. docs/start/tutorial.md deploys them on three hosts.
name: shop

services:
  proxy:
    image: nginx:alpine
    restart: always
    deploy:
      mode: global
    depends_on: [app]
    ports:
      - "443:443"
    volumes:
      - ./nginx.conf:/etc/nginx/nginx.conf:ro
      - ./certs:/etc/nginx/certs:ro
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:8080/"]
      interval: 2s

  app:
    image: shop-app:${VERSION:-1}
    build: app
    restart: always
    deploy:
      replicas: ${REPLICAS:-2}
    depends_on:
      db: {condition: service_healthy}
    # A download takes 45 s, and may finish after the stop signal.
    stop_grace_period: 1m
    x-overlaynet:
      drain: 5s
    environment:
      VERSION: ${VERSION:-1}
      PORT: ${PORT:-8000}
      PGHOST: db
      PGUSER: postgres
      PGPASSWORD: ${DB_PASSWORD:?set it in .env}
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:8000/healthz"]
      interval: 2s

  db:
    image: postgres:17
    restart: always
    environment:
      POSTGRES_PASSWORD: ${DB_PASSWORD:?set it in .env}
    volumes:
      - data:/var/lib/postgresql/data
    healthcheck:
      test: [CMD, pg_isready, -q, -h, 127.0.0.1, -U, postgres]
      interval: 2s

volumes:
  data:
