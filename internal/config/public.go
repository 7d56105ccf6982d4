package config

import (
	"fmt"
	"os"
	"path/filepath"
)

// CheckPublic returns an error if Server.Public is not a directory, or if serving it would expose
// the data directory, a file with a secret, or the configuration file, which may be empty.
func (c Config) CheckPublic(configFile string) error {
	public := c.Server.Public
	if public == "" {
		return nil
	}
	if info, err := os.Stat(public); err != nil {
		return fmt.Errorf("server.public: %w", err)
	} else if !info.IsDir() {
		return fmt.Errorf("server.public: %s is not a directory", public)
	}
	private := map[string]string{
		"the data directory": c.Server.Data, "the configuration file": configFile,
		"tls.key": c.TLS.Key, "tls.peer_key": c.TLS.PeerKey, "auth.root_password_file": c.Auth.RootPasswordFile,
	}
	for name, issuer := range c.Issuers {
		private[issuerSection+name+".secret_file"] = issuer.SecretFile
	}
	for _, name := range sortedKeys(private) {
		if path := private[name]; path != "" && (isUnder(path, public) || isUnder(public, path)) {
			return fmt.Errorf("server.public: serving %q would expose %s (%s): move the public files to a separate directory", public, name, path)
		}
	}
	return nil
}

// isUnder reports whether path, which need not exist yet, is dir or is inside it after symbolic
// links are resolved.
func isUnder(path, dir string) bool {
	want, err := os.Stat(dir)
	if err != nil {
		return false
	}
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	for ; ; path = filepath.Dir(path) {
		if resolved, err := filepath.EvalSymlinks(path); err == nil {
			path = resolved
		}
		if info, err := os.Stat(path); err == nil && os.SameFile(info, want) {
			return true
		}
		if path == filepath.Dir(path) {
			return false
		}
	}
}
