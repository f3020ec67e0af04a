package redisconf

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"repld/internal/base/certfiles"
	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/internal/redis/datatypes"
	"repld/internal/redis/redisdir"
	"repld/internal/redis/saves"
)

// Setting is the value of a setting of repld, in the form of its flag.
type Setting struct {
	Text   string
	Origin string // the directive that it comes from; "" for a default of Redis
}

// Config is the translation of a command line. Its paths are absolute.
type Config struct {
	Settings map[string]Setting // by key
	Password string             // "" for none
	Files    redisdir.Dir
	// LoadTruncated allows the import of an AOF whose last write is incomplete.
	LoadTruncated    bool
	Daemonize        bool
	PIDFile, LogFile string   // "" for none
	Ignored          []string // the sorted names of the directives that have no effect
	Schedule         saves.Schedule
	Reported         map[string]string  // the directives that CONFIG GET returns
	Modules          []*commands.Module // those that loadmodule names
	Warnings         []string
	Pipe             string // a file that only this process can read; "" for none
}

// Translate reads the arguments of redis-server and the files that they name. workDir is absolute.
// The error lists all refused directives. The Config then has the others, unless a file is missing.
func Translate(args []string, workDir string, in *Input) (*Config, error) {
	p := parser{input: in, dir: workDir}
	if err := p.parseArgs(args); err != nil {
		return nil, errors.Join(append(p.errs, err)...)
	}
	t := translator{dir: p.dir, pending: map[string]directive{}, errs: p.errs}
	t.Pipe = p.pipe
	t.Settings = map[string]Setting{}
	t.Reported = map[string]string{"dir": p.dir}
	var users, points []directive
	for _, d := range p.directives {
		switch d.name {
		case "user":
			users = append(users, d)
		case "loadmodule":
			t.loadModule(d)
		case "save":
			points = append(points, d)
		default:
			t.pending[d.name] = d // the last one counts
		}
	}
	t.files()
	t.schedule(points)
	t.process()
	t.network()
	t.access(users)
	t.clients()
	t.eviction()
	t.Files.Purpose = fmt.Sprintf("saves=%t maxmemory=%s policy=%s",
		len(t.Schedule) > 0, t.Settings["limits.size"].Text, t.Settings["evict.policy"].Text)
	for _, name := range slices.Sorted(maps.Keys(t.pending)) {
		if _, ignored := classify(t.pending[name]); ignored {
			t.Ignored = append(t.Ignored, name)
		}
	}
	for _, d := range p.directives {
		// Once a refused line is removed, the one before it counts.
		last, isLeft := t.pending[d.name]
		if refusal, _ := classify(last); isLeft && refusal != "" {
			t.check(d)
		}
	}
	return &t.Config, errors.Join(t.errs...)
}

// translator builds a Config. Each of its steps takes the directives that it applies.
type translator struct {
	Config
	dir     string
	pending map[string]directive
	errs    []error
}

// reported lists the directives of [Config.Reported].
const reported = `dbfilename appendfilename appenddirname port tls-port unixsocket daemonize pidfile
	logfile`

var errOneValue = errors.New("needs exactly one value")

func (t *translator) refuse(origin, why string) {
	t.errs = append(t.errs, fmt.Errorf("%s: %s", origin, why))
}

// take returns the converted value of a directive with one argument. If that is absent or refused,
// it returns the default.
func (t *translator) take(name, byDefault string, convert converter) (s Setting) {
	if matchesName(reported, name) {
		defer func() { t.Reported[name] = s.Text }()
	}
	d, ok := t.pending[name]
	if !ok {
		return Setting{Text: byDefault}
	}
	delete(t.pending, name)
	text, err := "", errOneValue
	if len(d.args) == 1 {
		text, err = convert(d.args[0])
	}
	if err != nil {
		t.refuse(d.String(), err.Error())
		return Setting{Text: byDefault}
	}
	return Setting{Text: text, Origin: d.String()}
}

// set stores a setting, unless it is empty.
func (t *translator) set(key string, s Setting) {
	if s.Text != "" {
		t.Settings[key] = s
	}
}

func (t *translator) path(text string) (string, error) { return inDir(t.dir, text), nil }

func (t *translator) isYes(name, byDefault string) bool {
	return t.take(name, byDefault, oneOf("yes", "no")).Text == "yes"
}

func (t *translator) files() {
	t.Files = redisdir.Dir{
		Path:       t.dir,
		DumpName:   t.take("dbfilename", redisdir.DefaultDumpName, fileName).Text,
		AOFName:    t.take("appendfilename", "appendonly.aof", fileName).Text,
		AOFDirName: t.take("appenddirname", "appendonlydir", fileName).Text,
		AppendOnly: t.isYes("appendonly", "no"),
		NoPreamble: !t.isYes("aof-use-rdb-preamble", "yes"),
	}
	t.LoadTruncated = t.isYes("aof-load-truncated", "yes")
	t.set("data", Setting{Text: t.Files.Data()})
	t.set("cluster", Setting{Text: ClusterName})
	t.set("node", Setting{Text: NodeName})
}

// schedule adds up the directives save. An empty one removes those before it.
func (t *translator) schedule(points []directive) {
	if len(points) == 0 {
		t.Schedule = saves.DefaultSchedule()
	}
	for _, d := range points {
		more, err := saves.ParseSchedule(strings.Trim(d.value(), `"'`))
		switch {
		case err != nil: // release 0.5.0 accepts any value
			t.Warnings = append(t.Warnings, fmt.Sprintf("%s is ignored: %v", d, err))
		case len(more) == 0:
			t.Schedule = nil
		default:
			t.Schedule = append(t.Schedule, more...)
		}
	}
}

// The default names of a node that is started as redis-server.
const (
	ClusterName = "redis"
	NodeName    = "a"
)

func (t *translator) process() {
	t.Daemonize = t.isYes("daemonize", "no")
	t.take("supervised", "", oneOf("no", "auto", "systemd")) // systemd is notified if it asks
	t.PIDFile = t.take("pidfile", "", t.path).Text
	t.LogFile = t.take("logfile", "", t.path).Text
	t.set("log.level", t.take("loglevel", "",
		oneOf("debug", "verbose=info", "notice=info", "warning=warn", "nothing=error")))
	t.set("log.format", t.take("log-format", "", oneOf("legacy=text", "logfmt=text", "json")))
}

func (t *translator) network() {
	socket := t.take("unixsocket", "", t.path)
	mode := t.take("unixsocketperm", ownerOnly, socketMode)
	if socket.Text != "" {
		t.set("client.socket", socket)
		t.set("client.socket_mode", mode)
	}
	if d, ok := t.pending["bind"]; ok {
		t.Reported["bind"] = d.value()
		d.args = []string{d.value()}
		t.pending[d.name] = d
	}
	bind := t.take("bind", "", addresses)
	port := t.tls(t.take("port", "6379", number(0, maxPort)))
	switch {
	case port.Text != "0":
		t.set("client.tcp", Setting{Text: ":" + port.Text, Origin: port.Origin})
		t.set("client.bind", bind)
	case socket.Text == "":
		t.refuse(port.Origin, "no client could connect: also set unixsocket or tls-port")
	}
}

// tls returns the port for clients, given the one without TLS.
func (t *translator) tls(plain Setting) Setting {
	port := t.take("tls-port", "0", number(0, maxPort))
	cert := t.take("tls-cert-file", "", t.path)
	key := t.take("tls-key-file", "", t.path)
	ca := t.take("tls-ca-cert-file", "", t.path)
	verifies := t.isYes("tls-auth-clients", "yes")
	switch {
	case port.Text == "0" && plain.Text == "0":
		return plain
	case port.Text == "0":
		t.set("client.insecure", Setting{Text: "true"})
		return plain
	case plain.Text != "0":
		t.refuse(port.Origin, "a node serves either TLS or plain TCP: set port 0, or tls-port 0")
	case cert.Text == "" || key.Text == "":
		t.refuse(port.Origin, "also set tls-cert-file and tls-key-file")
	case verifies && ca.Text == "":
		t.refuse(port.Origin, "also set tls-ca-cert-file, or tls-auth-clients no")
	case verifies:
		t.set("client.tls_ca", ca)
	}
	t.set("client.tls_cert", cert)
	t.set("client.tls_key", key)
	if _, err := certfiles.ReadCerts(ca.Text); err == nil { // optional without tls-auth-clients
		t.set("client.tls_issuers", ca)
	}
	return port
}

func (t *translator) access(users []directive) {
	t.Password = t.take("requirepass", "", anyText).Text
	t.set("client.acl_file", t.take("aclfile", "", t.path))
	t.set("client.protected_mode", t.take("protected-mode", "on", oneOf("yes=on", "no=off")))
	t.set("client.default_history", Setting{Text: "false"}) // default is the application
	t.set("client.allow_shutdown", Setting{Text: "true"})
	t.set("client.debug_sleep",
		t.take("enable-debug-command", "false", oneOf("no=false", "local=false", "yes=true")))
	for _, d := range users {
		if !isImpliedUser(d.args, t.Password) {
			t.refuse(d.String(), "move the user lines to a file with mode 0600, and set aclfile")
		}
	}
}

// isImpliedUser reports whether a user line only repeats requirepass, as CONFIG REWRITE writes it.
func isImpliedUser(args []string, password string) bool {
	login := "nopass"
	if password != "" {
		login = fmt.Sprintf("#%x", sha256.Sum256([]byte(password)))
	}
	rules := slices.DeleteFunc(slices.Clone(args), func(rule string) bool {
		return rule == "sanitize-payload" || rule == "alldbs"
	})
	return slices.Equal(rules, []string{"default", "on", login, "~*", "&*", "+@all"})
}

// loadModule takes the file of a module for the built-in one. The file need not exist.
func (t *translator) loadModule(d directive) {
	for _, m := range datatypes.Modules() {
		if len(d.args) > 0 && matchesName(m.Files, strings.ToLower(filepath.Base(d.args[0]))) {
			t.Modules = append(t.Modules, m)
			return
		}
	}
	t.check(d)
}

func (t *translator) clients() {
	t.set("client.max_clients", t.take("maxclients", "", number(1, maxInt)))
	t.set("client.idle_timeout", t.take("timeout", "", seconds))
	t.set("client.max_bulk", t.take("proto-max-bulk-len", "", size))
	t.set("client.events", t.take("notify-keyspace-events", "", anyText))
	t.take("databases", "", number(1, kv.Databases))
}

func (t *translator) eviction() {
	limit := t.take("maxmemory", "", size)
	t.set("limits.size", limit)
	policies := []string{"allkeys-lru", "volatile-lru", "volatile-ttl", "noeviction"}
	if limit.Text != "" && limit.Text != "0" {
		policy := t.take("maxmemory-policy", "noeviction",
			oneOf(append(policies, "allkeys-lfu", "volatile-lfu")...))
		if keys, isLFU := strings.CutSuffix(policy.Text, "-lfu"); isLFU {
			t.Warnings = append(t.Warnings, fmt.Sprintf("%s %s is applied as %s-lru, because "+
				"repld does not count how often a key is used", policy.Origin, policy.Text, keys))
			policy.Text = keys + "-lru"
		}
		t.set("evict.policy", policy)
		return
	}
	// Without maxmemory, Redis accepts any policy and evicts nothing. repld's own settings may
	// still have a limit, to which their policy must then not apply.
	policy := t.take("maxmemory-policy", "", anyText)
	policy.Text = strings.ToLower(policy.Text)
	if policy.Text != "" && !slices.Contains(policies, policy.Text) {
		policy.Text = "noeviction"
	}
	t.set("evict.policy", policy)
}

func (t *translator) check(d directive) {
	if refusal, _ := classify(d); refusal != "" {
		t.refuse(d.String(), refusal)
	}
}

// classify judges a directive that no step has taken.
func classify(d directive) (refusal string, ignored bool) {
	for _, u := range unsupported {
		if !matchesName(u.names, d.name) {
			continue
		}
		if slices.Contains(u.accepted, strings.ToLower(d.value())) {
			return "", false
		}
		return "is not supported: " + u.alternative, false
	}
	switch {
	case strings.Contains(d.name, "="):
		return "put a space between the name and the value, instead of =", false
	case matchesName(internals, d.name):
		return "", true
	}
	return unknownDirective, false
}
