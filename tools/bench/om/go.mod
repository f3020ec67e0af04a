module repld/tools/bench/om

go 1.27.0

require github.com/redis/rueidis v1.0.19

require github.com/oklog/ulid/v2 v2.1.0 // indirect
