# A reverse proxy, an application and its database. docs/start/tutorial.md deploys them on two hosts.
name: shop

services:
  proxy:
    image: nginx:alpine
    restart: always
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
    environment:
      VERSION: ${VERSION:-1}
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
