package workload

import (
	"context"

	"repld/test/torture/serial"
)

const consumerGroup = "workers"

func (l *Load) newJob(key string) serial.Op {
	return serial.Op{Verb: serial.Push, Key: key, Value: l.nextID()}
}

func blockingPop(key string) request { return blockingPopFor(key, "0.1") }

func blockingPopFor(key, seconds string) request {
	decode := func(op *serial.Op, reply any) error { return decodeJob(op, reply, 1) }
	return custom(serial.Op{Verb: serial.Pop, Key: key}, decode, "BLPOP", key, seconds)
}

const blockedWorkers = 3

func (l *Load) workersKey() string { return l.o.Prefix + "workers" }

func (c *client) feedWorkers(ctx context.Context) error {
	_, err := c.send(ctx, single(c.load.newJob(c.load.workersKey())))
	return err
}

func (c *client) waitForJob(ctx context.Context) error {
	_, err := c.send(ctx, blockingPopFor(c.load.workersKey(), "1"))
	return err
}

// processJobs pushes a job to the list and to the stream, and takes two from each. The queues are
// therefore often empty, and the pops block.
func (c *client) processJobs(ctx context.Context) error {
	job, entry := c.load.newJob(c.load.o.Prefix+"queue"), c.load.newJob(c.load.streamKey())
	add := custom(entry, decodeResult, "XADD", entry.Key, "*", "job", entry.Value)
	if _, err := c.send(ctx, single(job), add); err != nil {
		return err
	}
	for range 2 {
		if _, err := c.send(ctx, blockingPop(job.Key)); err != nil {
			return err
		}
		if err := c.consumeEntry(ctx, entry.Key); err != nil {
			return err
		}
	}
	return nil
}

// consumeEntry reads one entry as a member of the consumer group and acknowledges it.
func (c *client) consumeEntry(ctx context.Context, key string) error {
	var id any
	decode := func(op *serial.Op, reply any) error { // [[key, [[id, [field, job]]]]]
		id = element(reply, 0, 1, 0, 0)
		return decodeJob(op, reply, 0, 1, 0, 1, 1)
	}
	txns, err := c.send(ctx, custom(serial.Op{Verb: serial.Pop, Key: key}, decode,
		"XREADGROUP", "GROUP", consumerGroup, c.route.Name,
		"COUNT", 1, "BLOCK", 100, "STREAMS", key, ">"))
	if err != nil || id == nil {
		return err
	}
	ack := serial.Op{Verb: serial.Ack, Key: key, Value: txns[0].Ops[0].Values[0]}
	_, err = c.send(ctx, custom(ack, decodeResult, "XACK", key, consumerGroup, id))
	return err
}
