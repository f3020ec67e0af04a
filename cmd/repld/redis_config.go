package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"

	"repld/internal/base/textfile"
	"repld/internal/operate/config"
	"repld/internal/redis/redisconf"
)

// loadRedisConfig translates the arguments of redis-server, and loads the node's settings.
func (a *app) loadRedisConfig(args []string) (*redisconf.Config, *config.Config, error) {
	workDir, err := os.Getwd()
	if err != nil {
		return nil, nil, err
	}
	r, err := redisconf.Translate(args, workDir)
	if err == nil && r.Password == "" {
		r.Password, err = passwordFromEnv()
	}
	if err == nil {
		err = a.fitToOwnSettings(r)
	}
	if err != nil {
		return nil, nil, err
	}
	c, err := a.loadTranslated(r)
	if err != nil && strings.Contains(err.Error(), r.Files.Data()) {
		err = fmt.Errorf("%w\nTo keep the data in another directory, add --dir DIR", err)
	}
	if err == nil {
		sharesToken := c.Token.Path != "" || c.Token.IsShared()
		r.Files.Replicated = hasPeers(c) || sharesToken || c.Archive.URL != "" || c.Ship.URL != ""
	}
	return r, c, err
}

func (a *app) loadTranslated(r *redisconf.Config) (*config.Config, error) {
	o := config.LoadOptions{File: a.file, Password: config.Secret(r.Password)}
	for key, s := range r.Settings {
		o.Translated = append(o.Translated,
			config.Translated{Key: key, Text: s.Text, Origin: s.Origin})
	}
	return config.Load(o)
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

// passwordFromEnv returns the password that the environment gives, or "".
func passwordFromEnv() (string, error) {
	password := cmp.Or(os.Getenv("REDIS_PASSWORD"), os.Getenv("VALKEY_PASSWORD"))
	path := cmp.Or(os.Getenv("REDIS_PASSWORD_FILE"), os.Getenv("VALKEY_PASSWORD_FILE"))
	if password != "" || path == "" {
		return password, nil
	}
	text, err := os.ReadFile(path) // Compose mounts a secret with mode 0444
	if err != nil {
		return "", fmt.Errorf("read the password: %w", err)
	}
	password = strings.TrimRight(string(textfile.ToUTF8(text)), "\r\n")
	if password == "" {
		return "", fmt.Errorf("%s has to hold a password", path)
	}
	return password, nil
}

// printRedisConfig prints the repld.yml that is equivalent to the arguments of redis-server.
func (a *app) printRedisConfig(args []string) error {
	r, c, err := a.loadRedisConfig(args)
	if err != nil {
		return err
	}
	switch source, err := r.Files.Pending(); {
	case err != nil:
		return err
	case source != "":
		return fmt.Errorf("the directives are valid, but %s has not been imported, so a node with "+
			"the printed settings would be empty: first start once without %s",
			source, printConfigFlag)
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
		fmt.Fprintln(a.err, "ignored, because they only tune Redis:", strings.Join(r.Ignored, " "))
	}
	_, err = a.out.Write(text)
	return err
}
