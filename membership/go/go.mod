module memberd.example/memberd

go 1.27

require (
	github.com/vmihailenco/msgpack/v5 v5.4.1
	github.com/zeebo/xxh3 v1.2.1
	golang.org/x/sys v0.51.0
)

require github.com/vmihailenco/tagparser/v2 v2.0.0 // indirect
