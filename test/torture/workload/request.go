package workload

import "repld/test/torture/serial"

// request is one transaction as Redis commands.
type request struct {
	ops      []serial.Op
	commands [][]any
	// decode stores the reply to the last command in ops.
	decode func(reply any) error
}

// command returns the command for an operation on a list or a counter.
func command(op serial.Op) []any {
	switch op.Verb {
	case serial.Append, serial.Push:
		return []any{"RPUSH", op.Key, op.Value}
	case serial.Read, serial.Backlog:
		return []any{"LRANGE", op.Key, 0, -1}
	case serial.Increment:
		return []any{"INCR", op.Key}
	case serial.Get:
		return []any{"GET", op.Key}
	default:
		panic("workload: no command for " + string(op.Verb))
	}
}

// single sends one operation as a plain command.
func single(op serial.Op) request { return custom(op, decodeResult, command(op)...) }

// custom sends one operation as the command args.
func custom(op serial.Op, decode func(*serial.Op, any) error, args ...any) request {
	ops := []serial.Op{op}
	return request{ops, [][]any{args}, func(reply any) error { return decode(&ops[0], reply) }}
}

// compound sends commands whose last reply is an array with a result for each operation.
func compound(ops []serial.Op, commands ...[]any) request {
	return request{ops, commands, func(reply any) error { return decodeResults(ops, reply) }}
}

// multi sends operations between MULTI and EXEC.
func multi(ops ...serial.Op) request {
	commands := [][]any{{"MULTI"}}
	for _, op := range ops {
		commands = append(commands, command(op))
	}
	return compound(ops, append(commands, []any{"EXEC"})...)
}

// transactionScript takes a command name and a value for each key.
const transactionScript = `local replies = {}
for i, key in ipairs(KEYS) do
  local command = ARGV[2*i-1]
  if command == 'RPUSH' then replies[i] = redis.call(command, key, ARGV[2*i])
  elseif command == 'LRANGE' then replies[i] = redis.call(command, key, 0, -1)
  else replies[i] = redis.call(command, key) end
end
return replies`

// script sends operations as one EVAL.
func script(ops ...serial.Op) request {
	args := []any{"EVAL", transactionScript, len(ops)}
	for _, op := range ops {
		args = append(args, op.Key)
	}
	for _, op := range ops {
		args = append(args, command(op)[0], op.Value)
	}
	return compound(ops, args)
}
