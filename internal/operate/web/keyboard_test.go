//go:build integration

package web

import (
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"os"
	"testing"
	"time"
)

type object = map[string]any

// tab is a Chromium page controlled by the DevTools protocol over a pair of pipes.
type tab struct {
	t       *testing.T
	to      io.Writer
	from    *bufio.Reader
	calls   int
	session string
}

// devtoolsResult holds the result fields of the calls that these tests make.
type devtoolsResult struct {
	TargetID, SessionID string
	Data                []byte
	Result              struct{ Value any }
}

func newTab(t *testing.T, url string) *tab {
	cmd := chromium(t, "--remote-debugging-pipe")
	reads, to, err1 := os.Pipe()
	from, writes, err2 := os.Pipe()
	// So Wait waits for its children, too.
	cmd.ExtraFiles, cmd.Stderr = []*os.File{reads, writes}, io.Discard
	if err := errors.Join(err1, err2, cmd.Start(), reads.Close(), writes.Close()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_, _ = io.WriteString(to, `{"id": 0, "method": "Browser.close"}`+"\x00")
		_ = errors.Join(cmd.Wait(), to.Close(), from.Close())
	})
	p := &tab{t: t, to: to, from: bufio.NewReader(from)}
	target := p.call("Target.createTarget", object{"url": url}).TargetID
	p.session = p.call("Target.attachToTarget", object{"targetId": target, "flatten": true}).SessionID
	return p
}

// try makes a call and waits for its answer.
func (p *tab) try(method string, params object) (devtoolsResult, error) {
	p.calls++
	request := object{"id": p.calls, "method": method, "params": params}
	if p.session != "" {
		request["sessionId"] = p.session
	}
	text, _ := json.Marshal(request)
	_, _ = p.to.Write(append(text, 0)) // the read below fails if the browser has exited
	for {
		var reply struct {
			ID     int
			Result devtoolsResult
			Error  *struct{ Message string }
		}
		text, err := p.from.ReadBytes(0)
		if err != nil || json.Unmarshal(text[:len(text)-1], &reply) != nil {
			p.t.Fatalf("%s %v: %q, %v", method, params, text, err)
		}
		switch {
		case reply.ID != p.calls:
		case reply.Error != nil:
			return devtoolsResult{}, errors.New(reply.Error.Message)
		default:
			return reply.Result, nil
		}
	}
}

func (p *tab) call(method string, params object) devtoolsResult {
	p.t.Helper()
	a, err := p.try(method, params)
	if err != nil {
		p.t.Fatalf("%s: %v", method, err)
	}
	return a
}

// waitUntil waits for an expression to be true in the page, which may still be loading.
func (p *tab) waitUntil(expression string) {
	p.t.Helper()
	for end, tick := time.Now().Add(time.Minute), time.Tick(20*time.Millisecond); ; <-tick {
		a, err := p.try("Runtime.evaluate", object{"expression": expression, "awaitPromise": true})
		if a.Result.Value == true {
			return
		}
		if time.Now().After(end) {
			p.t.Fatalf("%s: %v, %v", expression, a.Result.Value, err)
		}
	}
}

func (p *tab) press(key string, code int, text string) {
	p.t.Helper()
	p.call("Input.dispatchKeyEvent", object{"type": "keyDown", "key": key, "windowsVirtualKeyCode": code, "text": text})
	p.call("Input.dispatchKeyEvent", object{"type": "keyUp", "key": key, "windowsVirtualKeyCode": code})
}

// The page can be operated with Tab and Enter alone. The focus is visible, and a refresh preserves
// it and the state of the page.
func TestKeyboard(t *testing.T) {
	t.Parallel()
	srv, source := serveGroup(t, sampleGroup("a", "b", "c"))
	p := newTab(t, srv.URL)
	at := func(selector string) {
		t.Helper()
		p.waitUntil(`(e => e.matches("` + selector + `:focus-visible") && getComputedStyle(e).outlineStyle !== "none" && e.getBoundingClientRect().left >= 0)(document.activeElement)`)
	}
	p.waitUntil(`typeof look === "function" && document.readyState === "complete"`)
	p.press("Tab", 9, "")
	at(".skip")
	p.press("Enter", 13, "\r")
	p.waitUntil(`document.querySelector("#nodes:target") !== null`)
	p.press("Tab", 9, "")
	at("summary")
	p.press("Enter", 13, "\r")
	source.current.Store(new(sampleGroup("b", "a")))
	p.waitUntil(`look().then(() => document.querySelector("details").open)`)
	at("summary")
}
