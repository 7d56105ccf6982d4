package query

import "kalamlog.dev/kalam/query/call"

// Notice is a message that a routine sends to the client.
type Notice = call.Notice

// noticeSink adds the notices that no client has taken to the warnings of a statement.
type noticeSink struct {
	Sink
	local *call.Local
}

func (s noticeSink) End(sum Summary) error {
	if held := s.local.Notices; held != nil {
		sum.Warnings, s.local.Notices = append(held, sum.Warnings...), nil
	}
	return s.Sink.End(sum)
}
