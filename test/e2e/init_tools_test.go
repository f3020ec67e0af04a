//go:build e2e

package e2e

import "testing"

// TestInitTools checks that a node made by init takes a scheduled backup, and that replctl needs
// only its admin socket to read the archive, the log and the change feed.
func TestInitTools(t *testing.T) {
	t.Parallel()
	steps := []struct {
		commands string
		want     []string
	}{
		{`replctl backup list`, []string{"scheduled"}},
		{`curl -s --noproxy '*' 127.0.0.1:7680/metrics | grep -E '^repld_backup_timestamp_seconds.* [1-9]'`, nil},
		{`replctl backup check`, []string{"can be restored"}},
		{`restore latest --latest`, []string{"written at 2", "archive.interval", "node a"}},
		{`restore early --to-time 1h || echo "exit $?"`, []string{"earliest recovery point, the first record", "exit 1"}},
		{`cli SET cart:1 apples; replctl log grep 'cart:*'`, []string{`set "cart:1" "apples"`}},
		{`replctl watch --from 1 > changes & poll grep apples changes; kill $!`, nil},
		{`replctl export dump.rdb; cli FLUSHALL; replctl import dump.rdb
lsn=$(replctl log grep cart:1 | awk 'END {print $2}')
poll restore after --to-lsn $((lsn + 1))
restore inside --to-lsn $lsn || echo "exit $?"`, []string{"inside an import", "exit 3"}},
		{`replctl certs issue c --dir shop/ca`, []string{"c.crt has no address", "--host"}},
		{`[[ $(replctl certs renew c --dir shop/ca --host 127.0.0.3 2>&1) == FILE* ]]`, nil},
		// Complete flags need no node.
		{`replctl --socket gone.sock backup list --from file://$PWD/archive --of shop`, []string{"scheduled"}},
	}
	var blocks []shellBlock
	for _, step := range steps {
		blocks = append(blocks, shellBlock{commands: step.commands + "\n"})
	}
	out := readerShell{dir: t.TempDir(), isolated: true, setup: `
replctl init shop a=127.0.0.1 --archive file://$PWD/archive
export REPLD_ADMIN_SOCKET=$PWD/admin.sock
repld --config shop/a/repld.yml --data data --client-socket client.sock --archive-interval 100ms 2> log &
cli() { REDISCLI_AUTH=$(cat shop/a/password) redis-cli -s client.sock "$@"; }
restore() { replctl restore --as copy "$@"; }
poll grep 'backup made' log`}.run(t, blocks)
	for i, step := range steps {
		requireInOrder(t, out[i:i+1], step.want...)
	}
}
