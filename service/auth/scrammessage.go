package auth

import (
	"encoding/base64"
	"strings"
)

// clientFirst is the first message of a client: a header about channel binding, which Kafka does not
// use, and for whom the client signs in; then the name and a nonce.
type clientFirst struct {
	header string // with both commas
	bare   string // what follows
	name   string
	nonce  string
	token  bool // the name is a delegation token's (KIP-48)
}

func parseClientFirst(message, user string) (m clientFirst, ok bool) {
	parts := strings.SplitN(message, ",", 3)
	if len(parts) < 3 || parts[0] != "n" && parts[0] != "y" {
		return m, false
	}
	m.header, m.bare = parts[0]+","+parts[1]+",", parts[2]
	fields := strings.Split(m.bare, ",")
	if len(fields) < 2 {
		return m, false
	}
	name, named := strings.CutPrefix(fields[0], "n=")
	if m.name, ok = unescape(name); user != "" {
		m.name, ok = user, true
	}
	nonce, hasNonce := strings.CutPrefix(fields[1], "r=")
	m.nonce = nonce
	for _, extension := range fields[2:] {
		m.token = m.token || extension == "tokenauth=true"
	}
	// nobody signs in for somebody else
	forItself := parts[1] == "" || parts[1] == "a="+name
	return m, ok && named && m.name != "" && hasNonce && nonce != "" && forItself
}

// unescape returns a name in which commas and equals signs are written as =2C and =3D.
func unescape(name string) (string, bool) {
	rest := strings.NewReplacer("=2C", "", "=3D", "").Replace(name)
	return strings.NewReplacer("=2C", ",", "=3D", "=").Replace(name), !strings.Contains(rest, "=")
}

// clientFinal is the last message of a client.
type clientFinal struct {
	binding      string // the header of the first message once more
	nonce        string
	proof        []byte // that the client knows the password
	withoutProof string
}

func parseClientFinal(message string) (m clientFinal, ok bool) {
	at := strings.LastIndex(message, ",p=")
	if at < 0 {
		return m, false
	}
	m.withoutProof = message[:at]
	fields := strings.Split(m.withoutProof, ",")
	if len(fields) < 2 || !strings.HasPrefix(fields[0], "c=") || !strings.HasPrefix(fields[1], "r=") {
		return m, false
	}
	m.nonce = fields[1][2:]
	binding, err := base64.StdEncoding.DecodeString(fields[0][2:])
	if err != nil {
		return m, false
	}
	m.binding = string(binding)
	m.proof, err = base64.StdEncoding.DecodeString(message[at+3:])
	return m, err == nil
}
