package main

import (
	"strings"
	"testing"
)

func TestWatchURL(t *testing.T) {
	for text, want := range map[string]feedClient{
		"redis://db:7000":               {scheme: "redis", addr: "db:7000"},
		"redis://[::1]/0":               {scheme: "redis", addr: "[::1]:6379"},
		"redis://:p%40ss@:7000/":        {scheme: "redis", addr: "localhost:7000", password: "p@ss"},
		"rediss://shop@192.0.2.11:6379": {scheme: "rediss", addr: "192.0.2.11:6379", user: "shop"},
		"unix:///run/s":                 {scheme: "unix", addr: "/run/s"},
		"unix://shop:pass@/run/s":       {scheme: "unix", addr: "/run/s", user: "shop", password: "pass"},
	} {
		if got, err := parseFeedURL(text); err != nil || *got != want {
			t.Errorf("%s: got %+v, %v, want %+v", text, got, err, want)
		}
	}
	for _, text := range []string{
		"db:6379", "redis:db", "http://db", "unix://s", "redis://:secret@db/x", "redis://:secret@db:x",
		"rediss://:secret@db?skip_verify=1",
	} {
		if _, err := parseFeedURL(text); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want an error without the password", text, err)
		}
	}
}
