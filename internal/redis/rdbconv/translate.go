package rdbconv

import (
	"slices"
	"strings"
	"time"

	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
)

// Translate converts a command of a replication stream or an AOF for Loader.ExecCommand. It returns
// nil if the command changes nothing that repld stores. It may modify args.
func Translate(args [][]byte, now time.Time) [][]byte {
	name := strings.ToLower(string(args[0]))
	switch name {
	case "ping", "replconf", "publish", "spublish",
		"pfcount", "pfdebug", // the cache and encoding of a HyperLogLog
		"xcfgset", "xidmprecord": // idempotent producers
		return nil
	case "xadd":
		return withoutProducer(args)
	case "restore-asking":
		name, args[0] = "restore", []byte("restore")
	}
	return withAbsoluteExpiry(name, args, now)
}

// withoutProducer removes IDMP or IDMPAUTO from an XADD. It returns nil for a duplicate, which the
// source passes on without having assigned an ID.
func withoutProducer(args [][]byte) [][]byte {
	from, to := 0, 0
	for i := 2; i+2 < len(args); i++ {
		switch strings.ToLower(string(args[i])) {
		case "idmp":
			from, to, i = i, i+3, i+2
		case "idmpauto":
			from, to, i = i, i+2, i+1
		case "maxlen", "minid", "limit":
			if i++; string(args[i]) == "=" || string(args[i]) == "~" {
				i++
			}
		case "nomkstream", "keepref", "delref", "acked":
		default: // the entry's ID
			if from > 0 && string(args[i]) == "*" {
				return nil
			}
			return slices.Delete(args, from, to)
		}
	}
	return args
}

// withAbsoluteExpiry converts a relative TTL in a command to an absolute time. Redis before 7.0
// replicates some commands as its clients sent them.
func withAbsoluteExpiry(name string, args [][]byte, now time.Time) [][]byte {
	at := func(arg []byte, unit int64) []byte {
		v, ok := resp.ParseInt(arg)
		if !ok {
			return arg
		}
		return []byte(resp.FormatInt(now.UnixMilli() + v*unit))
	}
	units := map[string]int64{"expire": 1000, "pexpire": 1, "setex": 1000, "psetex": 1, "ex": 1000, "px": 1}
	switch {
	case (name == "expire" || name == "pexpire") && len(args) >= 3:
		args[0], args[2] = []byte("pexpireat"), at(args[2], units[name])
	case (name == "setex" || name == "psetex") && len(args) == 4:
		return [][]byte{[]byte("set"), args[1], args[3], []byte("pxat"), at(args[2], units[name])}
	case name == "set":
		for i := 3; i+1 < len(args); i++ {
			switch option := strings.ToLower(string(args[i])); option {
			case "ifeq", "ifne", "ifdeq", "ifdne":
				i++ // the value to compare with
			case "ex", "px":
				args[i], args[i+1] = []byte("pxat"), at(args[i+1], units[option])
				return args
			}
		}
	case name == "restore" && len(args) >= 4 && string(args[2]) != "0":
		for _, a := range args[4:] {
			if commands.EqualFold(a, "absttl") {
				return args
			}
		}
		args[2] = at(args[2], 1)
		return append(args, []byte("absttl"))
	}
	return args
}
