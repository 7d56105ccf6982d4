package mirror

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kalamlog.dev/kalam/query/define/option"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/service/connector"
)

// fetchBytes bounds a response, except for one batch that is larger.
const fetchBytes = 4 << 20

// connect returns a client for the source of a mirror. It does not contact a broker yet.
func connect(c *connector.Connector) (*source, error) {
	options := []kgo.Opt{
		kgo.SeedBrokers(strings.FieldsFunc(c.Option("brokers"), func(r rune) bool { return r == ',' || r == ' ' })...), kgo.ClientID("kalam-mirror"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxBytes(fetchBytes), kgo.MaxConcurrentFetches(4), kgo.RequestRetries(2),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.DisableClientMetrics(),
		kgo.KeepControlRecords(), // they move the position past transactions
	}
	security, err := tlsOf(c)
	if err != nil {
		return nil, err
	} else if security != nil {
		options = append(options, kgo.DialTLSConfig(security))
	}
	mechanism, err := mechanismOf(c)
	if err != nil {
		return nil, err
	} else if mechanism != nil {
		options = append(options, kgo.SASL(mechanism))
	}
	client, err := kgo.NewClient(options...)
	if err != nil || strings.ContainsAny(c.Option("brokers"), "@/") {
		if err == nil {
			client.Close()
		}
		return nil, connector.InvalidOption("brokers", "a list such as 'host1:9092,host2:9092'")
	}
	return &source{client, cmp.Or(c.Option("topic"), c.Name)}, nil
}

// tlsOf returns nil for a connection without TLS.
func tlsOf(c *connector.Connector) (*tls.Config, error) {
	ca, certificate, key := c.Option("ca"), c.Option("certificate"), c.Option("key")
	enabled, err := option.Boolean(parse.Option{Value: cmp.Or(c.Option("tls"), strconv.FormatBool(ca+certificate+key+c.Option("sasl_mechanism") != ""))})
	if err != nil {
		return nil, connector.InvalidOption("tls", "true or false")
	} else if !enabled && ca+certificate+key != "" {
		return nil, connector.InvalidOption("tls", "true if ca, certificate or key is set")
	} else if !enabled {
		return nil, nil
	}
	config := new(tls.Config)
	if ca != "" {
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM([]byte(ca)) {
			return nil, connector.InvalidOption("ca", "certificates in PEM format")
		}
	}
	if certificate != "" || key != "" {
		pair, err := tls.X509KeyPair([]byte(certificate), []byte(key))
		if err != nil {
			return nil, connector.InvalidOption("certificate", "a certificate in PEM format that matches the option key").
				WithHint("the key must not be encrypted; after kalam restore --copy, set it again")
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

// mechanismOf returns nil for a connection without SASL.
func mechanismOf(c *connector.Connector) (sasl.Mechanism, error) {
	name, user, password := strings.ToUpper(c.Option("sasl_mechanism")), c.Option("user"), c.Option("password")
	switch {
	case name+user+password == "":
		return nil, nil
	case user == "" || password == "":
		return nil, connector.InvalidOption("sasl_mechanism", "set together with user and password").WithHint("after kalam restore --copy, set the password again")
	case name == "PLAIN":
		return plain.Auth{User: user, Pass: password}.AsMechanism(), nil
	case name == "SCRAM-SHA-256":
		return scram.Auth{User: user, Pass: password}.AsSha256Mechanism(), nil
	case name == "SCRAM-SHA-512":
		return scram.Auth{User: user, Pass: password}.AsSha512Mechanism(), nil
	}
	return nil, connector.InvalidOption("sasl_mechanism", "'PLAIN', 'SCRAM-SHA-256' or 'SCRAM-SHA-512'")
}
