package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/credential"
)

// Version 0, in which the credentials would follow without a header, is advertised because
// librdkafka asks for it before it uses version 1. It is refused.
func (s *Server) saslHandshakeKey() (apiKey, error) {
	return newKey(keySpec{
		name: "SaslHandshake", min: 0, max: 1,
		layout: "str",
	}, kmsg.NewPtrSASLHandshakeRequest, s.serveSASLHandshake)
}

// The ways to sign in beside SCRAM: with a user and a password, and with a token.
const (
	mechanismPlain = "PLAIN"
	mechanismToken = "OAUTHBEARER"
)

func (s *Server) serveSASLHandshake(_ context.Context, p *peer, q *kmsg.SASLHandshakeRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrSASLHandshakeResponse()
	r.SupportedMechanisms = []string{mechanismPlain, mechanismToken, string(credential.SCRAMSHA256), string(credential.SCRAMSHA512)}
	switch {
	case q.Version < 1:
		r.ErrorCode = errcode.UnsupportedVersion
	case !slices.Contains(r.SupportedMechanisms, q.Mechanism):
		r.ErrorCode = errcode.UnsupportedMechanism
	default:
		p.mechanism, p.step, p.failure = q.Mechanism, nil, nil
	}
	return r, nil
}
