package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// bulkScript works through all keys or elements in one record. Its source counts them in n.
type bulkScript struct {
	name   string
	add    func(c *agingClient, i int)
	source string
}

func addCacheKey(c *agingClient, i int) {
	c.command("SET", 2).numbered(cachePrefix, keyNumber(i)).words("v")
}

func addDueJob(c *agingClient, i int) {
	c.command("ZADD", 3).words("due").number(i).numbered(jobPrefix, keyNumber(i))
}

var bulkScripts = []bulkScript{
	{"SCAN and DEL", addCacheKey, `local page = {'0'}
		repeat
			page = redis.call('SCAN', page[1], 'MATCH', '` + cachePrefix + `*')
			for _, key in ipairs(page[2]) do n = n + redis.call('DEL', key) end
		until page[1] == '0'`},
	{"SCAN from the start and DEL", addCacheKey, `repeat
			local keys = redis.call('SCAN', 0, 'MATCH', '` + cachePrefix + `*')[2]
			for _, key in ipairs(keys) do n = n + redis.call('DEL', key) end
		until #keys == 0`},
	{"KEYS and RENAME", addCacheKey, `for _, key in ipairs(redis.call('KEYS', '` + cachePrefix + `*')) do
			n = n + redis.call('RENAMENX', key, 'old:' .. key)
		end`},
	{"move jobs one by one", addDueJob, `while redis.call('ZCARD', 'due') > 0 do
			local job = redis.call('ZRANGEBYSCORE', 'due', '-inf', '+inf', 'LIMIT', 0, 1)[1]
			redis.call('ZREM', 'due', job)
			n = redis.call('RPUSH', 'queue', job)
		end`},
	{"move jobs together", addDueJob, `local jobs = redis.call('ZRANGE', 'due', 0, -1)
		redis.call('ZREMRANGEBYRANK', 'due', 0, #jobs - 1)
		for _, job in ipairs(jobs) do n = redis.call('RPUSH', 'queue', job) end`},
}

// measureScripts compares the processor time of each of bulkScripts at two sizes.
func (r *agingReport) measureScripts(ctx context.Context, o options) error {
	for _, x := range bulkScripts {
		few, err1 := x.meanSeconds(ctx, o, o.keys/10, 10)
		many, err2 := x.meanSeconds(ctx, o, o.keys, 3)
		if err := errors.Join(err1, err2); err != nil {
			return fmt.Errorf("%s: %w", x.name, err)
		}
		r.add(x.name+": processor time, ms", 1000*many)
		r.add(x.name+": over that for a tenth", many/few)
	}
	return nil
}

// meanSeconds returns the processor time of a new node from the request until the reply.
func (x bulkScript) meanSeconds(ctx context.Context, o options, n, runs int) (float64, error) {
	s, err := newSingleServer(o, "repld")
	if err != nil {
		return 0, err
	}
	defer s.stop()
	if err = os.RemoveAll(s.dir); err == nil {
		err = s.restart(ctx, o, unix.SIGTERM, true)
	}
	var total float64
	for run := 0; run < runs && err == nil; run++ {
		err = withPipeline(s.socket, func(p *pipeline) error {
			if err := newAgingData(o).fill(ctx, s.socket, n, x.add); err != nil {
				return err
			}
			source := fmt.Sprintf("local n = 0 %s assert(n == %d)", x.source, n)
			before := cpuOf(s.all[0].PID())
			err := p.command("EVAL", 2).words(source, "0").flush()
			total += cpuOf(s.all[0].PID()) - before
			return errors.Join(err, p.command("FLUSHALL", 0).flush())
		})
	}
	return total / float64(runs), errors.Join(err, s.exitErrors())
}
