// Package config loads the server configuration from the defaults, a TOML file, environment
// variables and command-line flags, in that order. Each source overrides the earlier ones. An
// unknown setting or an invalid value is an error.
package config
