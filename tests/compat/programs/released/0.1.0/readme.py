import memberd

cluster = memberd.connect()
me = cluster.serve("cache", 7000)  # ends with this process, however that ends
owner = cluster.service("cache").owner("user:4711")
print("user:4711 is kept by", "me" if owner == me else owner.address)
with cluster.service("cache").pick() as instance:  # ready, and less busy than another
    print("the next request goes to", instance.address)
