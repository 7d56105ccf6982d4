package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"kalamlog.dev/kalam/cmd/internal/reach"
	"kalamlog.dev/kalam/cmd/internal/shell"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/net/certificate"
	"kalamlog.dev/kalam/materializer/rights"
)

// addServerFlags gives a client command the flags that say where its server is, and who asks it.
func addServerFlags(cmd *cobra.Command) {
	addURLFlag(cmd)
	cmd.Flags().String("user", "", "who signs in, with the password in "+config.EnvPassword+" or one that is asked for; without a user, "+
		config.EnvToken+" may have a token, or "+config.EnvTokenFile+" name a file that has it")
}

// addURLFlag gives a command that signs nobody in the address of its server, and whom to believe
// that it is the server.
func addURLFlag(cmd *cobra.Command) {
	address := cmp.Or(os.Getenv(config.EnvURL), "http://"+config.Default().Server.HTTP)
	hidden, _ := withoutUser(address)
	cmd.Flags().String("url", address, "address of the server, perhaps with a user: http://ann:secret@host:port (or "+config.EnvURL+")")
	cmd.Flags().Lookup("url").DefValue = hidden
	cmd.Flags().String("ca", os.Getenv(config.EnvCA), "PEM file with the authorities that may have signed the server's certificate (or "+config.EnvCA+"); default: the system's")
}

// serverURL returns the address of a command's server, without a slash at the end, and who signs in
// there if the address says so.
func serverURL(cmd *cobra.Command) (string, *url.Userinfo) {
	return withoutUser(strings.TrimRight(cmd.Flag("url").Value.String(), "/"))
}

// connect returns the server of a command's flags. It may ask for a password.
func connect(cmd *cobra.Command) (*shell.Server, error) {
	address, user := serverURL(cmd)
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return nil, fmt.Errorf("%q is not the address of a server: want http://host:port", address)
	}
	authorization, err := authorizationOf(cmd, user)
	if err != nil {
		return nil, err
	}
	client, err := httpClient(cmd)
	if err != nil {
		return nil, err
	}
	server := &shell.Server{URL: address, HTTP: client, Slow: notice(cmd)}
	sign := signing{by: client, host: u.Host, authorization: func(context.Context) (string, error) { return authorization, nil }}
	if file := os.Getenv(config.EnvTokenFile); authorization == "" && file != "" {
		server.Token = func(context.Context) (string, error) { return readToken(file) }
		sign.authorization = func(ctx context.Context) (string, error) {
			token, err := server.Token(ctx)
			return "Bearer " + token, err
		}
	} else if authorization == "" {
		return server, nil
	}
	server.HTTP = &http.Client{Transport: sign}
	return server, nil
}

// readToken returns the token that a file has now.
func readToken(file string) (string, error) {
	raw, err := os.ReadFile(file)
	if err != nil {
		return "", fmt.Errorf("read the token of %s: %w", config.EnvTokenFile, err)
	}
	token := strings.TrimSpace(string(raw))
	if token == "" {
		return "", fmt.Errorf("%s, which %s names, is empty", file, config.EnvTokenFile)
	}
	return token, nil
}

// withoutUser splits an address into one that can be shown, and who signs in there.
func withoutUser(address string) (string, *url.Userinfo) {
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}
	u, err := url.Parse(address)
	if err != nil {
		scheme, rest, _ := strings.Cut(address, "://")
		return scheme + "://" + rest[strings.LastIndexByte(rest, '@')+1:], nil // an error will show it
	}
	user := u.User
	u.User = nil
	return u.String(), user
}

// authorizationOf returns the Authorization header of a command, "" for none.
func authorizationOf(cmd *cobra.Command, inURL *url.Userinfo) (string, error) {
	name, password := inURL.Username(), os.Getenv(config.EnvPassword)
	if p, ok := inURL.Password(); ok {
		password = p
	}
	name = cmp.Or(cmd.Flag("user").Value.String(), name)
	if token := os.Getenv(config.EnvToken); name == "" && token != "" {
		return "Bearer " + token, nil
	}
	if name == "" && password == "" {
		return "", nil
	}
	name = cmp.Or(name, rights.Root)
	if password == "" {
		var err error
		if password, err = askPassword(cmd, name); err != nil {
			return "", err
		}
	}
	r := http.Request{Header: make(http.Header)}
	r.SetBasicAuth(name, password)
	return r.Header.Get("Authorization"), nil
}

// askPassword reads a password from the terminal, which need not be the standard input: that may
// have the statements.
func askPassword(cmd *cobra.Command, name string) (string, error) {
	terminal, err := os.OpenFile("/dev/tty", os.O_RDWR, 0)
	if err != nil {
		return "", errors.New("there is no terminal to ask for the password of " + name + ": set " + config.EnvPassword)
	}
	defer terminal.Close()
	fmt.Fprintf(cmd.ErrOrStderr(), "Password for %s: ", name)
	password, err := term.ReadPassword(int(terminal.Fd()))
	fmt.Fprintln(cmd.ErrOrStderr())
	if err != nil {
		return "", fmt.Errorf("read the password: %w", err)
	}
	return string(password), nil
}

// signing adds an Authorization header to requests to one server, and not to others that it
// redirects to.
type signing struct {
	by            *http.Client
	host          string
	authorization func(context.Context) (string, error) // for each request
}

// RoundTrip implements http.RoundTripper.
func (s signing) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Host == s.host {
		authorization, err := s.authorization(r.Context())
		if err != nil {
			return nil, err
		}
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", authorization)
	}
	return s.by.Transport.RoundTrip(r)
}

// httpClient returns what sends the requests of a client command, and says why no server answers.
func httpClient(cmd *cobra.Command) (*http.Client, error) {
	network, err := network(cmd)
	if err != nil {
		return nil, err
	}
	return &http.Client{Transport: &reach.Transport{By: network, Slow: notice(cmd)}}, nil
}

// notice returns a function that tells the user why a command is waiting.
func notice(cmd *cobra.Command) func(message string) {
	return func(message string) { fmt.Fprintln(cmd.ErrOrStderr(), "kalam:", message) }
}

// network returns the connections of a client command, with the authorities that it trusts.
func network(cmd *cobra.Command) (http.RoundTripper, error) {
	file := cmd.Flag("ca").Value.String()
	if file == "" {
		return http.DefaultTransport, nil
	}
	pem, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read the authorities of --ca: %w", err)
	}
	authorities, err := certificate.Pool(pem)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: authorities}
	return transport, nil
}
