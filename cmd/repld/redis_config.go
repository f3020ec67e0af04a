package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/base/bytesize"
	"repld/internal/base/datadir"
	"repld/internal/base/textfile"
	"repld/internal/inspect"
	"repld/internal/node/daemon"
	"repld/internal/operate/config"
	"repld/internal/redis/redisconf"
	"repld/internal/redis/redisdir"
)

// redisCommand is a command line of redis-server, with what a reload cannot determine again.
type redisCommand struct {
	*app
	args    []string
	input   redisconf.Input
	sizes   map[string]int64 // set by the first load
	workDir string           // likewise, because it may be deleted later
}

// load translates the arguments, and loads the node's settings.
func (a *redisCommand) load() (*config.Config, error) {
	r, err := a.translate()
	if err != nil {
		return nil, err
	}
	return a.loadSettings(r, r.Files.Locate)
}

// check returns all that a start would refuse in the directives, their values and their files.
// refused is the error of their translation.
func (a *redisCommand) check(r *redisconf.Config, refused error) (*config.Config, error) {
	if r == nil {
		return nil, refused
	}
	refused = errors.Join(refused, checkLogFile(r.LogFile))
	c, err := a.loadSettings(r, r.Files.Locate)
	if c == nil {
		return nil, errors.Join(refused, err)
	}
	warnings, unusable := daemon.CheckFiles(c, false)
	r.Warnings = append(r.Warnings, warnings...)
	return c, errors.Join(refused, err, unusable)
}

// translate reads the arguments and their files.
func (a *redisCommand) translate() (*redisconf.Config, error) {
	if isPipe(a.file) {
		return nil, fmt.Errorf("REPLD_CONFIG is read several times, but %s is a pipe: "+
			"save the settings in a regular file", a.file)
	}
	if a.workDir == "" {
		var err error
		if a.workDir, err = os.Getwd(); err != nil {
			return nil, err
		}
	}
	r, err := redisconf.Translate(a.args, a.workDir, &a.input)
	if r != nil && r.Password == "" {
		err = errors.Join(err, a.usePasswordOfEnv(r))
	}
	return r, err
}

// checkDetachable fails if a background process would not find the same configuration.
func (a *redisCommand) checkDetachable(r *redisconf.Config) error {
	const cannot = "daemonize: the background process cannot read %s again: use a regular file"
	if r.Pipe != "" {
		return fmt.Errorf(cannot+", or pass directives on standard input, to repld redis-server -",
			r.Pipe)
	}
	if _, err := os.Stat(a.file); err == nil && !redisconf.CanReadAgain(a.file) {
		return fmt.Errorf(cannot, a.file)
	}
	return nil
}

// loadSettings loads the node's settings for r. locate finds the data directory.
func (a *redisCommand) loadSettings(r *redisconf.Config, locate func() (redisdir.Dir, error)) (*config.Config, error) {
	var err error
	if r.Files, err = locate(); err != nil {
		return nil, err
	}
	r.Settings["data"] = redisconf.Setting{Text: r.Files.Data()}
	if err := a.fitToOwnSettings(r); err != nil {
		return nil, err
	}
	c, err := a.loadTranslated(r)
	if err != nil {
		return c, err
	}
	r.Files.Replicated = isReplicated(c)
	if a.sizes != nil {
		return c, nil
	}
	scale := redisconf.Scale{
		MaxMemory: int64(c.Limits.Size), Volume: volumeBytes(r.Files), Replicated: r.Files.Replicated,
	}
	a.sizes = scale.Sizes()
	if needed := scale.VolumeNeeded(); scale.Volume > 0 && scale.Volume < needed {
		r.Warnings = append(r.Warnings, fmt.Sprintf("the volume has %s, so saves and fast writes "+
			"may fail: allow %s", bytesize.Format(scale.Volume), bytesize.Format(needed)))
	}
	return a.loadTranslated(r)
}

// isReplicated is also true for a member of a cluster that was started without its settings.
func isReplicated(c *config.Config) bool {
	sharesToken := c.Token.Path != "" || c.Token.IsShared()
	if hasPeers(c) || sharesToken || c.Archive.URL != "" || c.Ship.URL != "" {
		return true
	}
	members, err := failover.ReadMembers(vfs.Default, filepath.Join(c.Data, datadir.Groups, c.Group))
	return err == nil && len(members.Others(c.Node)) > 0 // the node reports an error
}

// checkHardLinks refuses a volume without hard links if the start would fail there. Otherwise it
// adds a warning to r.
func checkHardLinks(r *redisconf.Config, c *config.Config) error {
	err := r.Files.CheckHardLinks()
	if err == nil {
		return nil
	}
	source, _ := r.Files.Pending() // the start reports an error
	if source != "" || takesTokenOnOwnVolume(c) {
		return err
	}
	r.Warnings = append(r.Warnings, err.Error())
	return nil
}

// takesTokenOnOwnVolume reports whether each start writes a token to the data directory.
func takesTokenOnOwnVolume(c *config.Config) bool {
	mayBeStandby := hasPeers(c) || c.Ship.URL != ""
	return c.Token.Store == config.StoreFile && c.Token.Path == "" && !mayBeStandby
}

// volumeBytes returns the size of the file system that holds the data, or 0.
func volumeBytes(d redisdir.Dir) int64 {
	usage, err := vfs.Default.GetDiskUsage(d.Data())
	if err != nil {
		usage, _ = vfs.Default.GetDiskUsage(d.Path)
	}
	return int64(usage.TotalBytes)
}

func (a *redisCommand) loadTranslated(r *redisconf.Config) (*config.Config, error) {
	o := config.LoadOptions{File: a.file, Password: config.Secret(r.Password), Sizes: a.sizes, Members: inspect.ReadMembers}
	for key, s := range r.Settings {
		o.Translated = append(o.Translated,
			config.Translated{Key: key, Text: s.Text, Origin: s.Origin})
	}
	c, err := config.Load(o)
	if err != nil && strings.Contains(err.Error(), r.Files.Data()) {
		err = fmt.Errorf("%w\nTo keep the data in another directory, add --dir DIR", err)
	}
	return c, err
}

// fitToOwnSettings adapts r to the settings in REPLD_CONFIG and the environment.
func (a *app) fitToOwnSettings(r *redisconf.Config) error {
	own, err := config.Load(config.LoadOptions{File: a.file, WithoutSecrets: true})
	switch {
	case own == nil: // other errors may disappear with the translated settings
		return err
	case own.Role == config.RoleWitness || len(own.Groups) > 0:
		return errors.New("a witness or a node with groups cannot start as redis-server: " +
			"run repld --config FILE")
	case own.Data != "" && own.Data != r.Files.Data():
		return fmt.Errorf("the setting data is %s, but the directive dir puts the data into %s: "+
			"remove that setting, or change dir", own.Data, r.Files.Data())
	}
	size := cmp.Or(r.Settings["limits.size"].Text, fmt.Sprint(int64(own.Limits.Size)))
	if size == "0" { // usual with Redis, so not worth a warning
		delete(r.Settings, "evict.policy")
	}
	if own.Client.TLSCert != "" {
		delete(r.Settings, "client.insecure")
	}
	if port, ok := r.Settings["client.tcp"]; ok && hasPeers(own) {
		// The clients of a single Redis expect its port to take writes, whatever the role.
		r.Settings["client.forward_listen"] = port
		delete(r.Settings, "client.tcp")
	}
	if hasPeers(own) {
		r.Settings["client.forward"] = redisconf.Setting{Text: "on"}
	}
	return nil
}

func hasPeers(c *config.Config) bool { return len(c.Peers)+len(c.Join) > 0 }

// usePasswordOfEnv sets the password that the environment gives, if any.
func (a *redisCommand) usePasswordOfEnv(r *redisconf.Config) (err error) {
	for _, name := range []string{
		"REDIS_PASSWORD", "VALKEY_PASSWORD", "REDIS_PASSWORD_FILE", "VALKEY_PASSWORD_FILE",
	} {
		if r.Password = os.Getenv(name); r.Password == "" {
			continue
		}
		r.Warnings = append(r.Warnings, "clients need the password in "+name+
			", a variable that Redis ignores: unset it if they have none")
		if strings.HasSuffix(name, "_FILE") {
			if !redisconf.CanReadAgain(r.Password) {
				r.Pipe = r.Password
			}
			r.Password, err = a.readPassword(r.Password)
		}
		if r.Password != strings.TrimSpace(r.Password) { // clients may already send it that way
			r.Warnings = append(r.Warnings, "the password in "+name+" begins or ends with white "+
				"space, which clients have to send too: remove it if that is not intended")
		}
		break
	}
	return err
}

func (a *redisCommand) readPassword(path string) (password string, err error) {
	text, err := a.input.ReadFile(path) // Compose mounts a secret with mode 0444
	if err != nil {
		return "", fmt.Errorf("read the password: %w", err)
	}
	password = strings.TrimRight(string(textfile.ToUTF8(text)), "\r\n")
	if password == "" {
		return "", fmt.Errorf("%s has to hold a password", path)
	}
	return password, nil
}

// printConfig checks the arguments of redis-server, and prints the equivalent repld.yml. It changes
// nothing, so Redis may still run.
func (a *redisCommand) printConfig() error {
	r, err := a.translate()
	c, err := a.check(r, err)
	if err != nil {
		return err
	}
	source, err := r.Files.Pending()
	if err = cmp.Or(checkHardLinks(r, c), err); err != nil {
		return fmt.Errorf("the directives are valid, but a start would be refused: %w", err)
	}
	if r.Password != "" {
		r.Settings["client.password_file"] = redisconf.Setting{
			Text:   r.Files.Data() + ".password",
			Origin: "write the password to this file, with mode 0600",
		}
		if c, err = a.loadTranslated(r); err != nil {
			return err
		}
	}
	text, err := c.ExplicitYAML()
	if err != nil {
		return err
	}
	if len(r.Ignored) > 0 {
		fmt.Fprintln(a.err, "ignored, because repld does not use them:", strings.Join(r.Ignored, " "))
	}
	for _, w := range r.Warnings {
		fmt.Fprintln(a.err, "warning:", w)
	}
	result := "ok: the directives are valid"
	if source != "" {
		result += ", and a start imports " + source
		// A node that is started from these settings would be empty.
		text = dataSetting.ReplaceAll(text, []byte("# First import the data: start once without "+
			printConfigFlag+".\n# $0"))
	}
	if _, err := a.out.Write(text); err != nil {
		return err
	}
	fmt.Fprintln(a.err, result)
	return nil
}

var dataSetting = regexp.MustCompile(`(?m)^data:`)
