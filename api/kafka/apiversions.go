package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

// apiVersionsCode is the key whose responses never have a flexible header.
const apiVersionsCode = 18

func (s *Server) serveAPIVersions(_ context.Context, p *peer, q *kmsg.ApiVersionsRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrApiVersionsResponse()
	if q.Version >= 3 && (!validSoftwareName(q.ClientSoftwareName) || !validSoftwareName(q.ClientSoftwareVersion)) {
		r.ErrorCode = errcode.InvalidRequest
		return r, nil
	}
	p.software = q.ClientSoftwareName
	r.FinalizedFeaturesEpoch = 0
	for _, f := range features() {
		r.SupportedFeatures = append(r.SupportedFeatures, kmsg.ApiVersionsResponseSupportedFeature{Name: f.name, MinVersion: 1, MaxVersion: f.level})
		r.FinalizedFeatures = append(r.FinalizedFeatures, kmsg.ApiVersionsResponseFinalizedFeature{Name: f.name, MinVersionLevel: 1, MaxVersionLevel: f.level})
	}
	for i := range s.keys.keys {
		r.ApiKeys = append(r.ApiKeys, advertise(s.keys.keys[i]))
	}
	return r, nil
}

// feature is something that clients look for beside the versions of requests.
type feature struct {
	name  string
	level int16
}

// features lists them. Clients before Kafka 3.9 take no level below 1.
func features() []feature {
	return []feature{
		{"group.version", 1},       // the newer group protocol
		{"transaction.version", 2}, // KIP-890: an epoch for each transaction
	}
}

// unsupportedAPIVersions answers a version that is not supported: in the form of version 0, with the
// versions of ApiVersions itself, so that the client can ask again.
func unsupportedAPIVersions(k *apiKey) kmsg.Response {
	r := kmsg.NewPtrApiVersionsResponse()
	r.ErrorCode = errcode.UnsupportedVersion
	r.ApiKeys = []kmsg.ApiVersionsResponseApiKey{advertise(k)}
	return r
}

func advertise(k *apiKey) kmsg.ApiVersionsResponseApiKey {
	a := kmsg.NewApiVersionsResponseApiKey()
	a.ApiKey, a.MinVersion, a.MaxVersion = k.code, k.min, k.max
	return a
}

// validSoftwareName reports whether name is letters, digits, '-' and '.', beginning and ending with
// a letter or digit.
func validSoftwareName(name string) bool {
	for i := range len(name) {
		c := name[i]
		inner := i > 0 && i < len(name)-1 && (c == '-' || c == '.')
		if !inner && (c < '0' || c > '9') && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') {
			return false
		}
	}
	return name != ""
}
