package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/inspect"
	"repld/internal/operate/escape"
	"repld/internal/redis/psyncclient"
)

// watchOptions holds the arguments of replctl watch.
type watchOptions struct {
	url     string
	from    string
	pattern string
	db      string
	width   int
}

func (a *app) watchCmd() *cobra.Command {
	q := &watchOptions{}
	cmd := &cobra.Command{
		Use: "watch [PATTERN]", Short: "Stream committed changes to keys matching PATTERN",
		Long: `Print each committed change to keys matching PATTERN (default: all), once and in order, until
interrupted. If the node becomes unreachable, watch waits and resumes after the last change.

watch connects as an ordinary client, to client.socket of the local node or to --url. It takes the
password from the URL, from REDISCLI_AUTH, or from the local node's client.password_file.

Each line shows ID, TIME and CHANGE. -o json prints one object per line with full values; pass its
id to --from to resume. An object with "op":"mark" only advances the id.

The exit code is 1 if the changes after --from were trimmed from the log or discarded. The error
message gives an id to resume from.`,
		Example: "  replctl watch 'cart:*'\n  replctl watch 'cart:*' --from 320737-8589934592 -o json | while read -r change; do …; done\n  REDISCLI_AUTH=… replctl watch --url rediss://shop@192.0.2.11:6379 --db '*'",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				q.pattern = args[0]
			}
			return a.followChanges(cmd.Context(), q)
		},
	}
	f := cmd.Flags()
	f.StringVar(&q.url, "url", "", "address of a node for clients: redis://HOST:PORT, rediss:// with TLS, unix:///PATH")
	f.StringVar(&q.from, "from", "$", "resume after this `id`, or start at this LSN; $ means now")
	f.StringVar(&q.db, "db", "0", "`number` of the database, * for all")
	f.IntVar(&q.width, "width", 60, "truncate values in the table to this many bytes")
	return cmd
}

const (
	watchBlock = 10 * time.Second // less than the time that a [psyncclient.Conn] waits for a reply
	watchRetry = 200 * time.Millisecond
)

func (a *app) followChanges(ctx context.Context, q *watchOptions) error {
	c, err := a.feedClient(ctx, q.url)
	if err != nil {
		return err
	}
	defer c.disconnect()
	ctx, cancel := a.withTimeout(ctx)
	defer cancel()
	stream, id, unreachable := "repld:log@"+q.db+":"+cmp.Or(q.pattern, "*"), q.from, false
	if id == "$" { // fix the start position now, so that no change is missed
		if id, err = c.position(ctx); err != nil {
			return fmt.Errorf("%s: %w", c.addr, err)
		}
	}
	for ctx.Err() == nil {
		entries, err := c.read(ctx, stream, id)
		refusal, refused := errors.AsType[psyncclient.Error](err)
		switch {
		case ctx.Err() != nil:
			return nil
		case strings.HasPrefix(string(refusal), "MASTERDOWN"):
			return fmt.Errorf("%s: %w (--from %s)", c.addr, err, id)
		case refused && !isTemporary(refusal):
			return err
		case err != nil:
			if !unreachable {
				fmt.Fprintf(a.err, "replctl: %s is unreachable (%v); retrying from %s\n", c.addr, err, id)
			}
			unreachable = true
			c.disconnect()
			time.Sleep(watchRetry)
			continue
		}
		unreachable = false
		for _, entry := range entries {
			change := changeOf(entry.([]any))
			if err := a.showChange(change, q.width); err != nil {
				return err
			}
			id = change.ID
		}
	}
	return nil
}

// change is an entry of the change stream as -o json prints it. Binary data is base64-encoded in
// separate fields.
type change struct {
	ID        string    `json:"id"`
	Op        string    `json:"op"`
	Time      time.Time `json:"time"`
	DB        int       `json:"db"`
	With      int       `json:"with,omitempty"`
	Key       string    `json:"key,omitempty"`
	KeyB64    []byte    `json:"key_base64,omitempty"`
	Type      string    `json:"type,omitempty"`
	Value     *string   `json:"value,omitempty"`
	ValueB64  []byte    `json:"value_base64,omitempty"`
	ExpiresMs *int64    `json:"expires_ms,omitempty"` // unix milliseconds, 0: never
	// "value" or "elements" if omitted; read the key to get them.
	Omitted  string          `json:"omitted,omitempty"`
	Elements []changeElement `json:"elements,omitempty"`
}

type changeElement struct {
	Name      string `json:"name"`
	NameB64   []byte `json:"name_base64,omitempty"`
	Value     string `json:"value,omitempty"`
	ValueB64  []byte `json:"value_base64,omitempty"`
	ExpiresMs int64  `json:"expires_ms,omitempty"`
	Removed   bool   `json:"gone,omitempty"`
}

func changeOf(entry []any) (c change) {
	c.ID = entry[0].(string)
	fields := entry[1].([]any)
	for i := 0; i+1 < len(fields); i += 2 {
		name, value := fields[i].(string), fields[i+1].(string)
		number, _ := strconv.ParseInt(value, 10, 64) // used only for numeric fields
		switch name {
		case "op":
			c.Op = value
		case "time_ms":
			c.Time = time.UnixMilli(number).UTC()
		case "db":
			c.DB = int(number)
		case "with":
			c.With = int(number)
		case "key":
			c.Key, c.KeyB64 = inspect.TextOrBytes([]byte(value))
		case "type":
			c.Type = value
		case "value":
			var text string
			if text, c.ValueB64 = inspect.TextOrBytes([]byte(value)); c.ValueB64 == nil {
				c.Value = &text
			}
		case "expires_ms":
			c.ExpiresMs = &number
		case "omitted":
			c.Omitted = value
		default:
			c.parseElementField(name, value, number)
		}
	}
	return c
}

// parseElementField parses a field that describes a collection element. It ignores other fields,
// which come from a newer version.
func (c *change) parseElementField(name, value string, number int64) {
	switch n := len(c.Elements); {
	case name[0] == '~' && n > 0:
		c.Elements[n-1].ExpiresMs = number // an expiry follows its element
	case name[0] == '+', name[0] == '-':
		e := changeElement{Removed: name[0] == '-'}
		e.Name, e.NameB64 = inspect.TextOrBytes([]byte(name[1:]))
		e.Value, e.ValueB64 = inspect.TextOrBytes([]byte(value))
		c.Elements = append(c.Elements, e)
	}
}

func (a *app) showChange(c change, width int) error {
	switch {
	case a.format != formatTable:
		return a.emitLine(c)
	case c.Op == "mark":
		return nil
	}
	_, err := fmt.Fprintf(a.out, "%s  %s  %s\n", c.ID, c.Time.Format("2006-01-02T15:04:05.000Z"), escape.Line(c.text(width)))
	return err
}

// text formats the change as one line, truncating values to width bytes.
func (c *change) text(width int) string {
	quote := func(text string, bytes []byte) string {
		if bytes != nil {
			text = string(bytes)
		}
		if len(text) > width {
			return strconv.Quote(text[:width]) + fmt.Sprintf("… (%d bytes)", len(text))
		}
		return strconv.Quote(text)
	}
	line := databasePrefix(c.DB) + c.Op
	if c.Op == "swap" {
		return fmt.Sprintf("swap databases %d and %d", c.DB, c.With)
	}
	if c.Type != "" && c.Type != "string" {
		line += " " + c.Type
	}
	if c.Key != "" || c.KeyB64 != nil {
		line += " " + quote(c.Key, c.KeyB64)
	}
	if c.Value != nil {
		line += " " + quote(*c.Value, nil)
	} else if c.ValueB64 != nil {
		line += " " + quote("", c.ValueB64)
	}
	for _, e := range c.Elements {
		if e.Removed {
			line += " -" + quote(e.Name, e.NameB64)
			continue
		}
		line += " +" + quote(e.Name, e.NameB64)
		if e.Value != "" || e.ValueB64 != nil {
			line += "=" + quote(e.Value, e.ValueB64)
		}
	}
	if c.Omitted != "" {
		line += " (" + c.Omitted + " omitted)"
	}
	if c.ExpiresMs != nil && *c.ExpiresMs != 0 {
		line += " expires " + time.UnixMilli(*c.ExpiresMs).UTC().Format(time.RFC3339)
	}
	return line
}

// isTemporary reports whether a node refuses to be read only because it is starting or stopping.
func isTemporary(refusal psyncclient.Error) bool {
	return strings.HasPrefix(string(refusal), "LOADING") ||
		strings.HasPrefix(string(refusal), "ERR this connection is closed")
}
