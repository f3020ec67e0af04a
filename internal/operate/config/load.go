package config

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
	"github.com/spf13/viper"
	"go.yaml.in/yaml/v3"

	"repld/internal/operate/settings"
)

const envPrefix = "REPLD"

// InstalledFile is the configuration file of the packages and the systemd unit.
const InstalledFile = "/etc/repld/repld.yml"

// LoadOptions say where settings come from besides the environment.
type LoadOptions struct {
	File  string         // YAML file; empty: none
	Flags *pflag.FlagSet // a set that Flags filled; nil: no flags

	// Text, unless it is nil, takes the place of File. Its paths are absolute.
	Text []byte

	// Env, unless it is nil, takes the place of the environment as a source of settings.
	Env map[string]string

	// WithoutSecrets skips the password and ACL files. A caller that only needs a socket path may
	// lack permission to read them.
	WithoutSecrets bool

	// SkipMalformed reads the well-formed parts of a file that is not YAML. Load still fails.
	SkipMalformed bool

	// Strict turns startup warnings into errors: settings that have no effect or would fail when
	// needed.
	Strict bool
	// Members, if set, lets those warnings follow the members that replctl node has changed.
	Members MembersReader

	Translated []Translated
	// Sizes lowers the defaults of the sizes with these keys, and replaces those that are zero.
	Sizes map[string]int64
	// Password, if set, takes the place of the contents of client.password_file.
	Password Secret
}

// AddFlags adds a flag for each setting to set, named after its key: --sync-k for sync.k.
func AddFlags(set *pflag.FlagSet) {
	for _, f := range fields(&Config{}) {
		set.String(f.flagName(), f.Default, f.Doc)
		flag := set.Lookup(f.flagName())
		flag.DefValue = "" // the usage text gives the default where it is not obvious
		if f.Default != "" && f.Default != "false" && f.Default != "auto" && f.Default != "0" && f.Default != "0s" {
			flag.Usage += " (default " + f.Default + ")"
		}
		if f.describeType() == "true or false" {
			flag.NoOptDefVal = "true"
		}
	}
}

// Load reads, merges and validates the settings. If they are invalid, it returns an *Error together
// with the settings that could be read, so that the caller can run further checks. Paths in the
// file are relative to the file's directory; all others are relative to the working directory.
func Load(o LoadOptions) (*Config, error) {
	c := &Config{Group: DefaultGroup, sources: map[string]source{}}
	all := fields(c)
	p := &problems{unparsed: map[string]bool{}}
	var in *file
	if o.File != "" {
		var err error
		if in, err = readFile(o.File, all, p); err != nil {
			return nil, err
		}
		if in.broken && o.SkipMalformed {
			in = parseFile(o.File, wellFormedParts(in.text), all, p)
		}
		if in.broken {
			return nil, p.err()
		}
		if c.file, err = filepath.Abs(o.File); err != nil {
			return nil, err
		}
		c.FileDir = filepath.Dir(c.file)
	}
	if o.Text != nil {
		in = parseFile("the settings of the running node", o.Text, all, p)
	}
	merged, err := mergeSources(all, in, o.Env, o.Flags)
	if err != nil {
		return nil, err
	}
	for _, f := range all {
		c.setField(f, withTranslated(effectiveInput(merged, f), f.Key, o.Translated), in, p)
	}
	c.Client.Password = o.Password
	c.fitToMemory()
	c.lowerDefaults(o.Sizes)
	if in != nil && in.groups != nil {
		c.loadGroups(in, o, p)
	} else {
		c.applyStoredInvitation(o, p)
		c.completeAndCheck(o, p)
	}
	c.checkSlotSpace(p)
	c.checkMemory(p)
	if o.Strict {
		p.list = append(p.list, p.warnings...)
	} else {
		for _, x := range p.warnings {
			c.Warnings = append(c.Warnings, x.String())
		}
	}
	c.Warnings = append(unknownEnv(all, o.Env), c.Warnings...)
	return c, p.err()
}

// completeAndCheck completes and checks what was read.
func (c *Config) completeAndCheck(o LoadOptions, p *problems) {
	empty := c.explicitlyEmpty()
	c.deriveDefaults()
	c.warnOfReplaced(empty)
	c.check(p, o.Members)
	if !o.WithoutSecrets {
		c.readSecrets(p, o.Password)
		c.checkPrograms(p)
		c.checkKeyFileModes(p)
	}
}

// input is the value of a setting as one source gives it.
type input struct {
	from source
	text string
	node *yaml.Node // set if the source is a file
}

// mergeSources gives viper one layer for each source. Every value but those of the environment is
// an [input], so the value that takes precedence also tells where it came from.
func mergeSources(all []field, in *file, env map[string]string, flags *pflag.FlagSet) (*viper.Viper, error) {
	v := viper.New()
	v.AllowEmptyEnv(true)
	fromFile := map[string]any{}
	for _, f := range all {
		v.SetDefault(f.Key, input{from: source{kind: "default"}})
		if in != nil && in.nodes[f.Key] != nil {
			fromFile[f.Key] = in.input(f.Key)
		}
		if text, ok := env[f.envName()]; ok {
			v.Set(f.Key, input{from: source{kind: "env", name: f.envName()}, text: text})
		} else if env == nil {
			// If viper looked up all variables, one such as REPLD_LOG would hide the whole section.
			if err := v.BindEnv(f.Key, f.envName()); err != nil {
				return nil, fmt.Errorf("bind %s: %w", f.envName(), err)
			}
		}
		if flags != nil && flags.Changed(f.flagName()) {
			v.Set(f.Key, input{from: source{kind: "flag", name: f.flagName()}, text: flags.Lookup(f.flagName()).Value.String()})
		}
	}
	return v, v.MergeConfigMap(fromFile)
}

// effectiveInput returns the value of f that takes precedence in the result of [mergeSources].
func effectiveInput(merged *viper.Viper, f field) input {
	if x, ok := merged.Get(f.Key).(input); ok {
		return x
	}
	return input{from: source{kind: "env", name: f.envName()}, text: merged.GetString(f.Key)}
}

// setField decodes x into f and records its source. in is the file that x may come from.
func (c *Config) setField(f field, x input, in *file, p *problems) {
	before := len(p.list)
	defer func() { p.unparsed[f.Key] = len(p.list) > before }()
	x.from.auto = x.text == "auto"
	c.sources[f.Key] = x.from
	switch x.from.kind {
	case "default":
		f.Reset()
		return
	case "file":
		f.setFromYAML(x.node, in, p)
	default:
		if err := f.setText(x.text); err != nil {
			p.add(f.Key, x.from, "%v", err)
			return
		}
	}
	if f.Value.Type() == typeSize {
		c.checkSizeUnit(f, x.text, p)
	}
	if f.IsPath && f.Value.String() != "" {
		if s := f.Value.String(); strings.HasPrefix(s, "~") || strings.Contains(s, "$") {
			c.reportWarning(p, f.Key, "%s is used literally, because ~ and $ are not expanded: use the full path", s)
		}
		f.Value.SetString(c.absPath(f.Value.String(), x.from))
	}
}

// overlay applies the settings of another file whose keys are accepted by wanted.
func (c *Config) overlay(in *file, wanted func(key string) bool, p *problems) {
	for _, f := range fields(c) {
		if in.nodes[f.Key] != nil && wanted(f.Key) {
			c.setField(f, in.input(f.Key), in, p)
		}
	}
	c.fitToMemory()
}

// checkSizeUnit warns about a size that probably lacks its unit.
func (c *Config) checkSizeUnit(f field, text string, p *problems) {
	usual, err := settings.ParseSize(f.Default)
	if n, bare := strconv.Atoi(text); bare == nil && err == nil && usual >= 1<<20 && n > 0 && n < 64<<10 {
		c.reportWarning(p, f.Key, "%s has no unit and means bytes; did you mean %sMiB?", text, text)
	}
}

func (c *Config) absPath(path string, from source) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	if from.kind == "file" {
		path = filepath.Join(filepath.Dir(from.name), path)
	}
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path // the working directory is gone; leave the path relative
}

// unknownEnv returns a warning for each REPLD_ variable that matches no setting. These are not
// errors, because container platforms define their own variables: a Kubernetes service called repld
// yields REPLD_SERVICE_HOST.
func unknownEnv(all []field, env map[string]string) []string {
	known := []string{"REPLD_CONFIG", "REPLD_ADMIN_SOCKET"}
	for _, f := range all {
		known = append(known, f.envName())
	}
	variables := os.Environ()
	if env != nil {
		variables = slices.Collect(maps.Keys(env))
	}
	var out []string
	for _, kv := range variables {
		name, _, _ := strings.Cut(kv, "=")
		if strings.HasPrefix(name, envPrefix+"_") && !slices.Contains(known, name) {
			out = append(out, "environment variable "+name+" matches no setting")
		}
	}
	slices.Sort(out)
	return out
}
