# The benchmarks. The root Makefile delegates bench and bench-* to this file and passes its build
# settings. All paths are relative to the repository's root.

ifndef BUILD
$(error run the benchmarks from the repository's root, for example: make bench-quick)
endif

BENCH ?=

.PHONY: build bench bench-types bench-failover bench-groups
build:
	@$(MAKE) build

# Each part of the benchmark takes under ten minutes and writes bin/bench-PART.json. `make
# bench-report` builds the tables. BENCH is passed to each part.
BENCHPIECES := tls latency forward writes pipelines reads memory peers open overload parts wals catchup seeding sweep-clients sweep-value sweep-keys sweep-cache sweep-standbys

bench: $(addprefix bench-,$(BENCHPIECES)) bench-report ## run the throughput benchmarks against redis-server and others on the same disk (an hour); for one part: make bench-writes, …

# The systems alternate in short runs, because on a noisy machine only adjacent runs are comparable.
TURNS := -together -rounds 24 -seconds 0.4

BENCHRUN = @bin/bench -bin bin -dir .bench -piece $(@:bench-%=%) -json bin/$@.json

.PHONY: bench-tool bench-servers bench-report $(addprefix bench-,$(BENCHPIECES))
bench-tool: build
	@$(BUILD) -C tools/bench -o $(CURDIR)/bin/bench .

# The version is pinned in tools/bench/peers/go.mod, so that its dependencies are not ours.
bench-servers: ## build bin/etcd for comparison
	@cd tools/bench/peers && $(BUILD) -o $(CURDIR)/bin/etcd go.etcd.io/etcd/server/v3

NEWER := bin/others/redis-server@8.8 bin/others/valkey-server@9.1

bench-tls: bench-tool bin/others/valkey-server@9.1 ## a cluster of replctl init through an agent and over TLS, compared with Valkey 9, which micromamba installs (BENCH=-pair: with a witness)
	$(BENCHRUN) -systems agent,tls,tls-lease,valkey9-tls-2,valkey9-tls -rows set:64,get:64,get:1 $(TURNS) -keys 100000 $(BENCH)

bench-latency: bench-tool bin/others/valkey-server@9.1 ## p50 and p99 of that cluster's writes at fixed rates, compared with Valkey and WAIT
	$(BENCHRUN) -systems agent,tls,valkey9-tls-2 -aged -rate 1000,5000,10000 -clients 64 -rounds 3 -seconds 8 -keys 100000 $(BENCH)

bench-forward: bench-tool ## the socket of a standby, with and without a lease, compared with that of the active
	$(BENCHRUN) -systems leased,socket,standby,leased-socket -rows set:1,set:64,get:1,get:64 $(TURNS) -keys 100000 $(BENCH)

bench-forward: bench-distant
.PHONY: bench-distant
bench-distant: bench-tool
	$(BENCHRUN) -systems distant-leased,distant-socket,distant-standby -rows get:1 $(TURNS) -keys 100000 $(BENCH)

bench-writes: bench-tool
	$(BENCHRUN) -rows set:1,set:16,set:64,set:256 $(TURNS) $(BENCH)

bench-pipelines: bench-tool
	$(BENCHRUN) -rows set:64x16,set:64:1024 $(TURNS) $(BENCH)

bench-reads: bench-tool
	$(BENCHRUN) -systems repld,redis -rows get:1,get:64,get:64x16 $(TURNS) $(BENCH)

bench-memory: bench-tool
	$(BENCHRUN) -systems repld2,repldw -rows set:256,set:64x16 -rounds 1 -seconds 10 $(BENCH)

bench-peers: bench-tool bench-servers
	$(BENCHRUN) -systems repld1,etcd,postgres -rows set:64 $(TURNS) -keys 100000 $(BENCH)

bench-open: bench-tool
	$(BENCHRUN) -systems repld1,redis1 -rate 1000,2000,5000,10000,20000,30000,40000,60000 -clients 64 -rounds 3 -seconds 3 -plot bin/bench-open.svg $(BENCH)

bench-overload: bench-tool
	$(BENCHRUN) -overload -systems repld1 -clients 64 -seconds 10 $(BENCH)

bench-parts: bench-tool
	$(BENCHRUN) -parts -seconds 3 -rounds 3 $(BENCH)

bench-wals:
	@mkdir -p bin && cd tools/bench/peers && $(BUILD) -o $(CURDIR)/bin/ ./wals
	@bin/wals -dir .bench -json bin/$@.json -seconds 0.5 -rounds 12 $(BENCH)

bench-catchup: bench-tool
	$(BENCHRUN) -catchup -rounds 3 -seconds 4 -keys 2000000 $(BENCH)

# Larger values, so that the fixed costs of a seeding do not hide its bandwidth.
bench-seeding: bench-tool
	$(BENCHRUN) -seeding -rounds 3 -keys 1000000 -value 1024 $(BENCH)

bench-sweep-clients: bench-tool
	$(BENCHRUN) -sweep clients -rounds 3 -seconds 1.5 -keys 100000 $(BENCH)

bench-sweep-value: bench-tool
	$(BENCHRUN) -sweep value -rounds 3 -seconds 2 -keys 10000 $(BENCH)

bench-sweep-keys: bench-tool
	$(BENCHRUN) -sweep keys -systems repld,redis -rounds 1 -seconds 5 -keys 5000000 $(BENCH)

# More than the cache holds.
bench-sweep-cache: bench-tool
	$(BENCHRUN) -systems repld -rows set:64,get:64 -rounds 1 -seconds 5 -keys 20000000 $(BENCH)

bench-sweep-standbys: bench-tool
	$(BENCHRUN) -sweep standbys -rounds 3 -seconds 3 -keys 100000 $(BENCH)

bench-report:
	@bin/bench -report $(wildcard $(BENCHPIECES:%=bin/bench-%.json)) >bin/bench.md && echo "the tables are in bin/bench.md"

.PHONY: bench-copies
bench-copies: bench-tool ## measure incremental backup, restore replay and memory use (COPIES='-mib 2048')
	@bin/bench backup -bin bin $(COPIES)

.PHONY: bench-recovery
bench-recovery: bench-tool ## seconds for each GB of backup, seeding, verify, export, restore and import (GB=1; NODES=2 for a pair with a witness)
	@bin/bench recovery -bin bin $(GB:%=-gb %) $(NODES:%=-nodes %) $(BENCH)

bench-types: bench-tool ## queues, sets, hashes, streams, locks and large collections, compared with redis-server waiting for a replica
	$(BENCHRUN) -systems repld1,redis1 -rows queue:64,sadd:64,hset:64,xadd:64,lock:64,zadd:64,hsetlarge:64 -together -rounds 8 -seconds 0.5 -keys 100000 $(BENCH)

bin/others/%:
	micromamba create -q -y -p $(CURDIR)/$@ -c conda-forge $(subst @,=,$*)

.PHONY: bench-newer bench-large bench-large-values bench-large-load bench-large-operate bench-sustained
bench-newer: bench-tool $(NEWER) ## cached SET and GET, compared with Redis 8 and Valkey 9, which micromamba installs
	$(BENCHRUN) -systems repld,redis8,valkey9,repld1,redis8-1,valkey9-1 -rows set:64,get:64 -together -rounds 12 -seconds 0.4 -keys 100000 $(BENCH)

KVROCKS := bin/others/kvrocks@2.14
export PATH := $(CURDIR)/$(KVROCKS)/bin:$(PATH)

bench-large: bench-tool $(KVROCKS) ## 5 M keys and 40 MiB of cache, compared with Kvrocks, which micromamba installs
	$(BENCHRUN) -large compare -systems repld,kvrocks -keys 5000000 -value 200 -seconds 8 $(BENCH)

bench-large-values: bench-tool $(KVROCKS)
	$(BENCHRUN) -large compare -systems repld,kvrocks -keys 750000 -value 2048 -seconds 8 $(BENCH)

bench-sustained: bench-tool $(KVROCKS) ## writes to 1 GB with their compactions: rate, processor time and bytes written, compared with Kvrocks
	$(BENCHRUN) -large sustained -systems repld,kvrocks -keys 1000000 -value 1000 -cache 64 $(BENCH)

bench-large-load: bench-tool
	$(BENCHRUN) -large load -keys 10000000 -value 200 -cache 160 $(BENCH)

bench-large-operate: bench-tool ## 50 M keys: rates, memory, failover, restart, seeding, backup, verify (BENCH='-load-time 5m')
	$(BENCHRUN) -large operate -keys 50000000 -value 200 -cache 768 -seconds 8 $(BENCH)

.PHONY: bench-waits
bench-waits: bench-tool bin/others/valkey-server@9.1 ## waits of small commands beside large ones, compared with Valkey
	$(BENCHRUN) -waits -systems repld,valkey9 -keys 100000 -cache 160 -rounds 7 $(BENCH)

.PHONY: bench-agent
bench-agent: bench-tool ## processor time through an agent, compared with a forwarding listener, and of 500 idle agents
	$(BENCHRUN) -agents 500 -rows set:1,set:64,get:1,get:64 -rounds 8 -seconds 2 -keys 100000 $(BENCH)

.PHONY: bench-go-client
bench-go-client: bench-tool ## processor time of a call of package client, compared with go-redis
	$(BENCHRUN) -go-client -rounds 9 -seconds 0.3 $(BENCH)

.PHONY: bench-slow-disk
bench-slow-disk: bench-tool $(KVROCKS) ## cold reads on a model of a cloud disk, compared with Kvrocks (needs root)
	$(BENCHRUN) -slow-disk 1ms -systems repld,kvrocks -keys 3000 -cache 16 -rounds 5 $(BENCH)

.PHONY: bench-cloud bench-serial
bench-cloud: bench-tool ## latency of pooled and shared connections on a model of a cloud (needs root)
	$(BENCHRUN) -cloud 1.5ms -keys 1000 -seconds 8 -rounds 3 $(BENCH)

bench-serial: bench-tool bench-libraries ## processor time of the serial stages with one and two event loops, and the limits that follow
	$(BENCHRUN) -serial 2 -keys 1000000 -value 200 -cache 16 -seconds 3 -rounds 3 $(BENCH)

.PHONY: bench-commands
bench-commands: bench-tool $(KVROCKS) bin/others/valkey-server@9.1 ## processor time of every command family, compared with Valkey and Kvrocks (BENCH='-commands sorted-set')
	$(BENCHRUN) -commands . -systems repld,valkey9,kvrocks -keys 50000 -cache 160 -rounds 5 $(BENCH)

.PHONY: bench-json
bench-json: bench-tool $(KVROCKS) ## processor time of JSON commands on documents of 1 kB to 1 MB, compared with Kvrocks
	$(BENCHRUN) -documents -systems repld,kvrocks -cache 160 -rounds 5 $(BENCH)

.PHONY: bench-aging
bench-aging: bench-tool $(KVROCKS) ## 20 minutes of queues, sessions and a cache, compared with Kvrocks (BENCH='-aging-time 1m', '-aging trim' or '-aging scripts')
	$(BENCHRUN) -aging all -systems repld,kvrocks -keys 100000 -value 256 -plot bin/$@.svg $(BENCH)

.PHONY: bench-libraries bench-queues bench-jobs
bench-libraries:
	@$(BUILD) -C tools/bench -o $(CURDIR)/bin/ ./clients
	@mkdir -p bin/js && cp test/clients/js/* bin/js && cd bin/js && npm ci --ignore-scripts --no-audit --no-fund

bench-queues: bench-tool bench-libraries bin/others/valkey-server@9.1 ## processor time of jobs, sessions and locks through an agent and on the active's socket, compared with Valkey
	$(BENCHRUN) -queues -systems agent,socket,valkey9-2 -rounds 3 -keys 1000 $(BENCH)

bench-jobs: bench-tool bench-libraries ## end-to-end jobs per second of asynq and BullMQ, compared with redis-server waiting for a replica
	$(BENCHRUN) -systems repld1,redis1 -jobs 3000 -rounds 6 -keys 1000 $(BENCH)

.PHONY: bench-quick
bench-quick: bench-tool ## the ratios to redis-server at 64 clients, in less than a minute
	@bin/bench -bin bin -systems repld,redis,repld1,redis1 -rows set:64,get:64 -together -rounds 12 -seconds 0.4 -keys 100000 $(BENCH)

bench-failover: bench-tool ## write downtime during failover, compared with Redis with Sentinel and etcd (ROUNDS=50; pieces: BENCH='-systems data -modes kill9 -out f.json')
	@bin/bench failover -bin bin -rounds $(or $(ROUNDS),50) $(BENCH)

.PHONY: bench-outages
bench-outages: ## outage and errors of each way to connect, after a kill and a power-off of the active; needs root (ROUNDS=9)
	OUTAGE_ROUNDS=$(or $(ROUNDS),9) go test -C test/clients $(ALL_TIERS) -vet=off -count 1 -timeout 60m -run TestOutages

.PHONY: bench-fleet
bench-fleet: bench-tool bin/others/valkey-server@9.1 ## thousands of clients connect at once and meet failovers, compared with Valkey (CLIENTS=5000; MEMORY=512 limits each node, in MiB)
	@bin/bench fleet -bin bin $(CLIENTS:%=-clients %) $(MEMORY:%=-memory %) $(BENCH)

.PHONY: bench-cluster
bench-cluster: ## cost of cluster mode, pause of a group move and of a switchover, idle shards (ROUNDS=20)
	go test $(ALL_TIERS) ./test/e2e -run '^$$' -bench 'ClusterMode|MovePause' -benchtime $(or $(ROUNDS),20)x -timeout 30m
	go test $(ALL_TIERS) ./test/e2e -run '^$$' -bench 'IdleShards|IdleSuspicions' -benchtime 1x -timeout 30m

.PHONY: bench-move
bench-move: ## move a group of 2 GB under writes, with 16 groups; needs 20 GB of disk space
	go test $(ALL_TIERS) ./test/e2e -run '^$$' -bench LargeMove -benchtime 1x -timeout 30m

.PHONY: bench-reshard
bench-reshard: ## pause, write rate and copy rate while one shard becomes four (RESHARD_KEYS=5000000 RESHARD_VALUE=100; optionally RESHARD_RATE=4MiB, RESHARD_APART=1)
	go test $(ALL_TIERS) ./test/e2e -run '^$$' -bench Reshard -benchtime 1x -timeout 60m

bench-groups: ## cost of 20 groups versus one, 50 clusters on one witness, and writes during membership changes
	go test $(ALL_TIERS) ./test/e2e -run '^$$' -bench 'Groups|SharedWitness|Members' -benchtime 1x -timeout 30m
