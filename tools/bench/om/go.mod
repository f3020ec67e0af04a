module repld/tools/bench/om

go 1.26.8

require github.com/redis/rueidis v1.0.19

require github.com/oklog/ulid/v2 v2.1.0 // indirect
