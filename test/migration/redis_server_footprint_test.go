//go:build e2e

package migration

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
	"repld/test/support/proc"
	"repld/test/support/testenv"
)

// writeMebibyte stores incompressible values of the given size under new keys.
func writeMebibyte(t testing.TB, c *redis.Client, number, valueBytes int) {
	t.Helper()
	noise := rand.NewChaCha8([32]byte{byte(number), byte(number >> 8)})
	p := c.Pipeline()
	for range 1 << 20 / valueBytes {
		value := make([]byte, valueBytes)
		_, _ = noise.Read(value) // never fails
		p.Set(t.Context(), fmt.Sprint("page:", noise.Uint64()), value, 0)
	}
	if _, err := p.Exec(t.Context()); err != nil {
		t.Fatalf("after %d MiB: %v", number, err)
	}
}

func (s *site) number(script string) float64 {
	s.t.Helper()
	n, err := strconv.ParseFloat(s.shell(script), 64)
	cluster.Must(s.t, err)
	return n
}

func (s *site) diskMiB() float64 { return s.number("du -sk . | cut -f 1") / 1024 }

func (s *site) peakMemoryMiB(p *proc.Process) float64 {
	return s.number(fmt.Sprintf("awk '/VmHWM/ {print $2}' /proc/%d/status", p.PID())) / 1024
}

func (s *site) wakeUps(p *proc.Process) float64 {
	const sum = "awk '/^voluntary_ctxt/ {n += $2} END {print n}' /proc/%d/task/*/status"
	return s.number(fmt.Sprintf(sum, p.PID()))
}

func TestSmallCacheFitsSmallVolume(t *testing.T) {
	s := newSite(t)
	cluster.Must(t, s.mountVolume("64m"))
	_, c := s.start(s.repld, "--maxmemory 8mb "+lruPolicy)
	for n := range testenv.Size(128, 400) {
		writeMebibyte(t, c, min(n, testenv.Size(12, 200)), 16<<10) // later writes evict nothing
	}
	memory := c.InfoMap(t.Context(), "memory")
	used, _ := strconv.Atoi(memory.Item("Memory", "used_memory"))
	resident, _ := strconv.Atoi(memory.Item("Memory", "used_memory_rss"))
	if used < 4<<20 || used > 10<<20 || resident <= used || resident > 128<<20 {
		t.Errorf("used_memory is %d, and used_memory_rss %d", used, resident)
	}
}

func (s *site) mountVolume(size string) error {
	s.t.Cleanup(func() { _ = exec.Command("umount", "-l", s.dir).Run() })
	return exec.Command("mount", "-t", "tmpfs", "-o", "size="+size, "tmpfs", s.dir).Run()
}

func TestSaveThatDoesNotFitStopsNoWrite(t *testing.T) {
	s := newSite(t)
	cluster.Must(t, s.mountVolume("64m"))
	_, c := s.start(s.repld, "")
	for n := range 280 { // the state compresses keys, and a save does not
		var pairs []string
		for i := range 64 {
			pairs = append(pairs, fmt.Sprint(n, i, strings.Repeat("k", 4<<10)), "v")
		}
		cluster.Must(t, c.MSet(t.Context(), pairs).Err())
	}
	if err := c.Save(t.Context()).Err(); !strings.Contains(fmt.Sprint(err), "free up space") {
		t.Fatal(err)
	}
	cluster.Must(t, c.Set(t.Context(), "more", 1, 0).Err())
	cluster.Must(t, c.FlushAll(t.Context()).Err())
	cluster.Must(t, c.Save(t.Context()).Err())
}

func TestIdleNodeIsSmallAndExpiresKeys(t *testing.T) {
	s := newSite(t)
	_, c := s.start(s.repld, "--notify-keyspace-events Ex")
	events := c.Subscribe(t.Context(), "__keyevent@0__:expired")
	defer events.Close()
	cluster.Must(t, c.Set(t.Context(), "a", 1, 3*time.Second).Err())
	for range 2 { // the confirmation, and the event of a node that has quiesced
		_, err := events.ReceiveTimeout(t.Context(), 30*time.Second)
		cluster.Must(t, err)
	}
	if size := s.diskMiB(); size > 16 {
		t.Errorf("an empty node takes %.0f MiB", size)
	}
	writeMebibyte(t, c, 0, 1024)
	cluster.Until(t, time.Minute, func() error {
		if s.diskMiB() < 64 {
			return errors.New("the reserve has not grown")
		}
		return nil
	})
}

func TestSmallLogIsKeptForChangeFeed(t *testing.T) {
	s := newSite(t)
	p, c := s.start(s.repld, "--maxmemory 8mb")
	cluster.Must(t, c.Set(t.Context(), "a", 1, 0).Err())
	refusal := fmt.Sprint(c.Do(t.Context(), "XREAD", "STREAMS", "repld:log", 1).Err())
	_, variable, refused := strings.Cut(refusal, "restart the node with the variable ")
	if !refused {
		t.Fatalf("the application reads the change feed: %s", refusal)
	}
	s.stop(p)
	_, c = s.start("env", variable+" "+s.repld+" --maxmemory 8mb")
	for range 16 {
		cluster.Must(t, c.Do(t.Context(), "XREAD", "COUNT", 1, "STREAMS", "repld:log", 1).Err())
		writeMebibyte(t, c, 0, 16<<10)
	}
}

// BenchmarkFootprint measures Redis and repld when idle, and as a small cache.
func BenchmarkFootprint(b *testing.B) {
	for _, name := range []string{"redis", "repld"} {
		start := func(b *testing.B, args string) (*site, *proc.Process, *redis.Client) {
			s := newSite(b)
			p, c := s.start(map[string]string{"redis": "redis-server", "repld": s.repld}[name], args)
			return s, p, c
		}
		b.Run("idle/"+name, func(b *testing.B) {
			const period = 20 * time.Second
			s, p, _ := start(b, "")
			<-time.After(period / 4)
			before := s.wakeUps(p)
			<-time.After(period)
			b.ReportMetric((s.wakeUps(p)-before)/period.Seconds(), "wake-ups/s")
			b.ReportMetric(s.diskMiB(), "disk-MiB")
			b.ReportMetric(s.peakMemoryMiB(p), "memory-MiB")
		})
		for _, valueBytes := range []int{1 << 10, 16 << 10} {
			b.Run(fmt.Sprintf("cache-%d/%s", valueBytes, name), func(b *testing.B) {
				s, p, c := start(b, "--maxmemory 32mb "+lruPolicy)
				var peak float64
				for n := range 1536 {
					writeMebibyte(b, c, n, valueBytes)
					if n%32 == 31 {
						peak = max(peak, s.diskMiB())
					}
				}
				cluster.Must(b, c.Save(b.Context()).Err())
				b.ReportMetric(s.diskMiB(), "disk-MiB")
				b.ReportMetric(max(peak, s.diskMiB()), "peak-disk-MiB")
				b.ReportMetric(s.peakMemoryMiB(p), "memory-MiB")
			})
		}
	}
}
