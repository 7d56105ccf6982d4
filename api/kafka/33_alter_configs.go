package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/materializer/catalog"
)

func (s *Server) alterConfigsKey() (apiKey, error) {
	return newKey(keySpec{
		name: "AlterConfigs", min: 0, max: 2,
		layout: "(i8 str (str nstr)) bool",
	}, kmsg.NewPtrAlterConfigsRequest, s.serveAlterConfigs)
}

// serveAlterConfigs replaces all settings of a topic: those that are not named get their defaults.
func (s *Server) serveAlterConfigs(ctx context.Context, _ *peer, q *kmsg.AlterConfigsRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrAlterConfigsResponse()
	for i := range q.Resources {
		asked := &q.Resources[i]
		a := kmsg.NewAlterConfigsResponseResource()
		a.ResourceType, a.ResourceName = asked.ResourceType, asked.ResourceName
		a.ErrorCode, a.ErrorMessage = s.alterConfig(ctx, asked.ResourceType, asked.ResourceName, q.ValidateOnly, func(t *catalog.TopicChange) error {
			clear(t.Config)
			for _, c := range asked.Configs {
				if err := setTopic(t, c.Name, c.Value); err != nil {
					return err
				}
			}
			t.Options.Retention = retentionOf(t.Config)
			return nil
		})
		r.Resources = append(r.Resources, a)
	}
	return r, nil
}
