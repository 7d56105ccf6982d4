package parse

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// Connector is CREATE, ALTER or DROP of a subscription, a mirror or a webhook.
type Connector struct {
	Action ConnectorAction
	Kind   string // in lower case
	Name   string
	If     bool // IF NOT EXISTS or IF EXISTS
	Force  bool // of DROP
	// Table is the queue of CREATE WEBHOOK, or the table of COPY TABLE or VERIFY TABLE.
	Table TableName
	// Options also represents ENABLE, DISABLE, CONNECTION and PUBLICATION. RESET gives empty values.
	Options []SecretOption
}

func (Connector) statement() {}

// ConnectorAction is what a statement does with a connector.
type ConnectorAction int

// The actions.
const (
	CreateConnector  ConnectorAction = iota
	AlterConnector                   // it changes options, or only restarts the connector
	RestartConnector                 // COPY of a subscription, or SKIP of a mirror
	VerifyConnector                  // of a subscription
	DropConnector
)

// ConnectorNouns are the words that follow CREATE, ALTER or DROP in a Connector.
var ConnectorNouns = []string{"subscription", "mirror", "webhook"}

func isConnectorNoun(t Token) bool { return slices.ContainsFunc(ConnectorNouns, t.Is) }

var connectorHints = map[string]string{
	"subscription": "write CREATE SUBSCRIPTION name CONNECTION '...' PUBLICATION name, or ALTER SUBSCRIPTION name ENABLE, DISABLE, COPY, VERIFY or SET (...)",
	"mirror":       "write CREATE MIRROR topic WITH (brokers = '...'), or ALTER MIRROR topic ENABLE, DISABLE, SKIP or SET (...)",
	"webhook":      "write CREATE WEBHOOK name ON queue WITH (url = '...', secret = '...'), or ALTER WEBHOOK name ENABLE, DISABLE or SET (...)",
}

// connector reads what follows CREATE, ALTER or DROP.
func (n *native) connector(word string) Statement {
	c := Connector{Kind: n.identifier()}
	n.secret = func(Token) bool { return true }
	switch word {
	case "create":
		c.If, c.Name = n.ifNotExists(), n.identifier()
		n.createConnector(&c)
	case "alter":
		c.Action, c.Name = AlterConnector, n.identifier()
		n.alterConnector(&c)
	default:
		c.Action, c.If, c.Name = DropConnector, n.ifExists(), n.identifier()
		c.Force = n.accept("force")
		n.cascade()
	}
	return n.finish(c)
}

func (n *native) createConnector(c *Connector) {
	switch c.Kind {
	case "subscription":
		n.expect("connection")
		c.Options = append(c.Options, SecretOption{Name: "connection", Value: n.connectorValue()})
		n.expect("publication")
		c.Options = append(c.Options, n.publications())
	case "webhook":
		n.expect("on")
		c.Table = n.tableName()
	}
	if n.accept("with") {
		c.Options = append(c.Options, n.secretOptions(n.connectorValue)...)
	}
}

func (n *native) alterConnector(c *Connector) {
	switch subscribes := c.Kind == "subscription"; {
	case n.accept("enable"):
		c.Options = []SecretOption{{Name: "enabled", Value: secretOf("true")}}
	case n.accept("disable"):
		c.Options = []SecretOption{{Name: "enabled", Value: secretOf("false")}}
	case n.accept("reset"):
		c.Options = n.secretOptions(nil)
	case subscribes && n.accept("connection"):
		c.Options = []SecretOption{{Name: "connection", Value: n.connectorValue()}}
	case subscribes && n.accept("refresh"):
		n.expect("publication")
	case subscribes && n.accept("copy"):
		if c.Action = RestartConnector; n.accept("table") {
			c.Table = n.tableName()
		}
	case subscribes && n.accept("verify"):
		c.Action = VerifyConnector
		if n.accept("table") {
			c.Table = n.tableName()
		}
	case c.Kind == "mirror" && n.accept("skip"):
		c.Action = RestartConnector
	default:
		if n.expect("set"); subscribes && n.accept("publication") {
			c.Options = []SecretOption{n.publications()}
		} else {
			c.Options = n.secretOptions(n.connectorValue)
		}
	}
}

// publications reads a list of names as an option, whose value has them in double quotes.
func (n *native) publications() SecretOption {
	names := commaSeparated(n, func() string { return sqlquote.Ident(n.identifier()) })
	return SecretOption{Name: "publication", Value: secretOf(strings.Join(names, ","))}
}

// connectorValue reads a text, a parameter, a word or a number.
func (n *native) connectorValue() Secret {
	if n.tok.Kind == TokenString && n.tok.Text[0] == '$' {
		tag := strings.IndexByte(n.tok.Text[1:], '$') + 2
		defer n.advance()
		return secretOf(n.tok.Text[tag : len(n.tok.Text)-tag])
	}
	if n.tok.Kind != TokenParam {
		return secretOf(n.literal())
	}
	return *n.password()
}

func secretOf(text string) Secret { return Secret{value: datum.TextOf(text)} }

// SplitNames splits a list of possibly quoted and qualified names at its commas. It reports whether the
// text is such a list.
func SplitNames(text string) (names [][]string, ok bool) {
	names, ok = [][]string{nil}, false
	for t := range Tokens(text) {
		switch {
		case !ok && (t.Kind == TokenWord || t.Kind == TokenQuoted):
			names[len(names)-1] = append(names[len(names)-1], t.Name())
		case ok && t.IsSymbol(","):
			names = append(names, nil)
		case !ok || !t.IsSymbol("."):
			return nil, false
		}
		ok = !ok
	}
	return names, ok
}
