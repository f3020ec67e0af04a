package config

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
	"github.com/spf13/viper"
)

const envPrefix = "REPLD"

// LoadOptions say where settings come from besides the environment.
type LoadOptions struct {
	File  string         // YAML file; empty: none
	Flags *pflag.FlagSet // a set that Flags filled; nil: no flags

	// WithoutSecrets skips the password and ACL files. A caller that only needs a socket path may
	// lack permission to read them.
	WithoutSecrets bool

	// Strict turns startup warnings into errors: settings that have no effect or would fail when
	// needed.
	Strict bool
}

// AddFlags adds a flag for each setting to set, named after its key: --sync-k for sync.k.
func AddFlags(set *pflag.FlagSet) {
	for _, f := range fields(&Config{}) {
		set.String(f.flagName(), f.def, f.doc)
		flag := set.Lookup(f.flagName())
		flag.DefValue = "" // the usage text gives the default where it is not obvious
		if f.def != "" && f.def != "false" && f.def != "auto" && f.def != "0" && f.def != "0s" {
			flag.Usage += " (default " + f.def + ")"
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
		if in.broken {
			return nil, p.err()
		}
	}
	v, err := mergeSources(all, in, o.Flags)
	if err != nil {
		return nil, err
	}
	for _, f := range all {
		from := settingSource(f, in, o.Flags)
		c.sources[f.key] = from
		c.setField(f, v.GetString(f.key), from, in, p)
	}
	if in != nil && in.groups != nil {
		c.loadGroups(in, o, p)
	} else {
		c.applyStoredInvitation(o, p)
		c.completeAndCheck(o, p)
	}
	c.checkSlotSpace(p)
	if o.Strict {
		p.list = append(p.list, p.warnings...)
	} else {
		for _, x := range p.warnings {
			c.Warnings = append(c.Warnings, x.String())
		}
	}
	c.Warnings = append(unknownEnv(all), c.Warnings...)
	return c, p.err()
}

// completeAndCheck completes and checks what was read.
func (c *Config) completeAndCheck(o LoadOptions, p *problems) {
	c.deriveDefaults()
	c.check(p)
	if !o.WithoutSecrets {
		c.readSecrets(p)
		c.checkPrograms(p)
		c.checkKeyFileModes(p)
	}
}

// mergeSources uses viper to merge flags, environment, file and defaults in order of precedence.
func mergeSources(all []field, in *file, flags *pflag.FlagSet) (*viper.Viper, error) {
	v := viper.New()
	v.SetEnvPrefix(envPrefix)
	v.SetEnvKeyReplacer(strings.NewReplacer(".", "_"))
	v.AllowEmptyEnv(true)
	v.AutomaticEnv()
	if in != nil {
		if err := v.MergeConfigMap(in.values()); err != nil {
			return nil, fmt.Errorf("read configuration %s: %w", in.name, err)
		}
	}
	for _, f := range all {
		v.SetDefault(f.key, f.def)
		if flags == nil {
			continue
		}
		if flag := flags.Lookup(f.flagName()); flag != nil {
			if err := v.BindPFlag(f.key, flag); err != nil {
				return nil, fmt.Errorf("bind flag %s: %w", flag.Name, err)
			}
		}
	}
	return v, nil
}

// settingSource says which of the sources viper took f from.
func settingSource(f field, in *file, flags *pflag.FlagSet) source {
	if flags != nil {
		if flag := flags.Lookup(f.flagName()); flag != nil && flag.Changed {
			return source{kind: "flag", name: flag.Name}
		}
	}
	if _, ok := os.LookupEnv(f.envName()); ok {
		return source{kind: "env", name: f.envName()}
	}
	if in != nil && in.nodes[f.key] != nil {
		return in.sourceOf(in.nodes[f.key])
	}
	return source{kind: "default"}
}

// setField decodes f. A value from the file is decoded from its YAML node, because viper does not
// keep its location and exact text.
func (c *Config) setField(f field, text string, from source, in *file, p *problems) {
	before := len(p.list)
	defer func() { p.unparsed[f.key] = len(p.list) > before }()
	switch from.kind {
	case "file":
		f.setFromYAML(in.nodes[f.key], in, p)
	case "default":
		if f.def == "" || f.def == "auto" {
			return
		}
		fallthrough
	default:
		if err := f.setText(text); err != nil {
			p.add(f.key, from, "%v", err)
			return
		}
	}
	if f.value.Type() == typeSize {
		c.checkSizeUnit(f, text, from, p)
	}
	if f.path && f.value.String() != "" {
		if s := f.value.String(); strings.HasPrefix(s, "~") || strings.Contains(s, "$") {
			c.reportWarning(p, f.key, "%s is used literally, because ~ and $ are not expanded: use the full path", s)
		}
		f.value.SetString(c.absPath(f.value.String(), from))
	}
}

// overlay applies the settings of another file whose keys are accepted by wanted.
func (c *Config) overlay(in *file, wanted func(key string) bool, p *problems) {
	for _, f := range fields(c) {
		if n := in.nodes[f.key]; n != nil && wanted(f.key) {
			c.sources[f.key] = in.sourceOf(n)
			c.setField(f, n.Value, in.sourceOf(n), in, p)
		}
	}
}

// checkSizeUnit warns about a size that probably lacks its unit.
func (c *Config) checkSizeUnit(f field, text string, from source, p *problems) {
	usual, err := ParseSize(f.def)
	if n, bare := strconv.Atoi(text); from.kind != "default" && bare == nil && err == nil && usual >= 1<<20 && n > 0 && n < 64<<10 {
		c.reportWarning(p, f.key, "%s has no unit and means bytes; did you mean %sMiB?", text, text)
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
func unknownEnv(all []field) []string {
	known := []string{"REPLD_CONFIG", "REPLD_ADMIN_SOCKET"}
	for _, f := range all {
		known = append(known, f.envName())
	}
	var out []string
	for _, kv := range os.Environ() {
		name, _, _ := strings.Cut(kv, "=")
		if strings.HasPrefix(name, envPrefix+"_") && !slices.Contains(known, name) {
			out = append(out, "environment variable "+name+" matches no setting")
		}
	}
	slices.Sort(out)
	return out
}
