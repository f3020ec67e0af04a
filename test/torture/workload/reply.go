package workload

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"repld/test/torture/serial"
)

var errMalformed = errors.New("reply does not match its command")

func malformed(reply any) error {
	return fmt.Errorf("%w: %.200s", errMalformed, fmt.Sprint(reply))
}

// decodeResults stores the elements of an array in ops.
func decodeResults(ops []serial.Op, reply any) error {
	results, ok := reply.([]any)
	if !ok || len(results) != len(ops) {
		return malformed(reply)
	}
	for i, result := range results {
		if err, failed := result.(error); failed {
			return err
		}
		if err := decodeResult(&ops[i], result); err != nil {
			return err
		}
	}
	return nil
}

// decodeResult stores a reply that is a number or an array of numbers in op.
func decodeResult(op *serial.Op, reply any) (err error) {
	switch op.Verb {
	case serial.Read, serial.Backlog, serial.Pending:
		op.Values, err = numbers(reply)
	case serial.Push: // the new length or entry ID is not checked
		if reply == nil {
			err = malformed(reply)
		}
	case serial.Get:
		if reply != nil {
			op.N, err = number(reply)
		}
	default:
		op.N, err = number(reply)
	}
	return err
}

// decodeJob stores the job at path in op. A null reply means that the pop timed out.
func decodeJob(op *serial.Op, reply any, path ...int) error {
	if reply == nil {
		return nil
	}
	job, err := number(element(reply, path...))
	if err != nil {
		return malformed(reply)
	}
	op.Values = []int{job}
	return nil
}

// element returns an element of nested arrays, or nil if it does not exist.
func element(reply any, path ...int) any {
	for _, i := range path {
		array, _ := reply.([]any)
		if i >= len(array) {
			return nil
		}
		reply = array[i]
	}
	return reply
}

// number decodes an integer, or a decimal string that may be padded with spaces.
func number(reply any) (int, error) {
	switch v := reply.(type) {
	case int64:
		return int(v), nil
	case string:
		if n, err := strconv.Atoi(strings.TrimSpace(v)); err == nil {
			return n, nil
		}
	}
	return 0, malformed(reply)
}

func numbers(reply any) (values []int, err error) {
	array, ok := reply.([]any)
	if !ok {
		return nil, malformed(reply)
	}
	values = make([]int, len(array))
	for i, item := range array {
		if values[i], err = number(item); err != nil {
			return nil, err
		}
	}
	return values, nil
}
