package client

import (
	"context"
	"fmt"
)

// Receipt identifies a write in the log. It has the form EPOCH/LSN/HASH, with the epoch and chain
// hash of the frame that contains the write. The hash covers the entire log before it. Store it as
// text to check later, on any node, that the write is still in the history: use CheckReceipt,
// REPLD.HISTORY or "replctl receipt check".
type Receipt string

// Verdict is the result of checking a Receipt.
type Verdict string

// Verdicts.
const (
	In      Verdict = "in"
	NotIn   Verdict = "not-in"  // the history has a different record there: the write was discarded
	Unknown Verdict = "unknown" // the node has trimmed that LSN or not yet received it
)

// DoReceipt is like Do, but also returns the write's receipt.
func (c *Client) DoReceipt(ctx context.Context, id string, args ...any) (any, Receipt, error) {
	return c.callForReceipt(ctx, Do(id, args...))
}

// WriteReceipt is like Write, but also returns the write's receipt.
func (c *Client) WriteReceipt(ctx context.Context, args ...any) (any, Receipt, error) {
	return c.callForReceipt(ctx, Write(args...))
}

func (c *Client) callForReceipt(ctx context.Context, command Command) (any, Receipt, error) {
	one, err := c.newCall(command)
	if err != nil {
		return nil, "", err
	}
	one.args = append([]any{"REPLD.RECEIPT"}, one.args...)
	c.callWithRetry(ctx, []*call{&one})
	return splitReceipt(one.Value, one.Err)
}

func splitReceipt(value any, err error) (any, Receipt, error) {
	if err != nil {
		return value, "", err
	}
	pair, ok := value.([]any)
	if !ok || len(pair) != 2 {
		return nil, "", fmt.Errorf("client: the write was executed, but its reply %v contains no receipt", value)
	}
	text, _ := pair[1].(string) // nil if the node could not read its log
	return pair[0], Receipt(text), nil
}

// CheckReceipt asks the active whether a write is in its history. It returns the verdict and an
// explanation.
func (c *Client) CheckReceipt(ctx context.Context, r Receipt) (Verdict, string, error) {
	value, err := c.Read(ctx, "REPLD.HISTORY", string(r))
	if err != nil {
		return "", "", err
	}
	pair, ok := value.([]any)
	if !ok || len(pair) != 2 {
		return "", "", fmt.Errorf("client: unexpected reply to REPLD.HISTORY: %v", value)
	}
	return Verdict(fmt.Sprint(pair[0])), fmt.Sprint(pair[1]), nil
}
