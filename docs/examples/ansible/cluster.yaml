name: site
networks:
  app:
    subnet: 10.10.0.0/24
services:
  web:
    network: app
    ports: ["8080:80"]
