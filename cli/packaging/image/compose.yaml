# Five members on one machine, for a first look. In this folder:
#     docker compose up --build --detach     # the first time takes some minutes
#     docker compose exec ash memberctl members
#     docker compose kill cedar              # and watch http://localhost:7780
#     docker compose down
name: memberd

x-member: &member
  image: memberd
  command: [--cluster, try, --insecure, --bind, ":7747", --join, "ash:7747", --join, "birch:7747", --http, ":7780", --http-public]

services:
  ash:
    <<: *member
    build: {context: ../../.., dockerfile: cli/packaging/image/Dockerfile}
    hostname: ash
    ports: ["127.0.0.1:7780:7780"]
  birch: {<<: *member, hostname: birch}
  cedar: {<<: *member, hostname: cedar}
  elm: {<<: *member, hostname: elm}
  fir: {<<: *member, hostname: fir}
