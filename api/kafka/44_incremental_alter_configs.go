package kafka

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/materializer/catalog"
)

func (s *Server) incrementalAlterConfigsKey() (apiKey, error) {
	return newKey(keySpec{
		name: "IncrementalAlterConfigs", min: 0, max: 1,
		layout: "(i8 str (str i8 nstr)) bool",
	}, kmsg.NewPtrIncrementalAlterConfigsRequest, s.serveIncrementalAlterConfigs)
}

func (s *Server) serveIncrementalAlterConfigs(ctx context.Context, _ *peer, q *kmsg.IncrementalAlterConfigsRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrIncrementalAlterConfigsResponse()
	for i := range q.Resources {
		asked := &q.Resources[i]
		a := kmsg.NewIncrementalAlterConfigsResponseResource()
		a.ResourceType, a.ResourceName = asked.ResourceType, asked.ResourceName
		a.ErrorCode, a.ErrorMessage = s.alterConfig(ctx, asked.ResourceType, asked.ResourceName, q.ValidateOnly, func(t *catalog.TopicChange) error {
			for j := range asked.Configs {
				c := &asked.Configs[j]
				value, err := alteredValue(t, c)
				if err != nil {
					return err
				}
				if err := setTopic(t, c.Name, value); err != nil {
					return err
				}
			}
			return nil
		})
		r.Resources = append(r.Resources, a)
	}
	return r, nil
}

// alteredValue is what a setting becomes, nil for its default.
func alteredValue(t *catalog.TopicChange, c *kmsg.IncrementalAlterConfigsRequestResourceConfig) (*string, error) {
	if c.Op == kmsg.IncrementalAlterConfigOpDelete {
		return nil, nil //nolint:nilnil // no value is the default
	}
	if c.Value == nil {
		return nil, errcode.New(errcode.InvalidConfig, "a null value for configuration "+c.Name)
	}
	if c.Op == kmsg.IncrementalAlterConfigOpSet {
		return c.Value, nil
	}
	if c.Op != kmsg.IncrementalAlterConfigOpAppend && c.Op != kmsg.IncrementalAlterConfigOpSubtract {
		return nil, errcode.New(errcode.InvalidRequest, "unknown operation for configuration "+c.Name)
	}
	s := settingNamed(c.Name)
	if s == nil || s.kind != choicesSetting {
		return nil, errcode.New(errcode.InvalidConfig, "configuration "+c.Name+" is no list")
	}
	now, ok := t.Config[c.Name]
	if !ok {
		now = s.value
	}
	list := strings.FieldsFunc(now, func(r rune) bool { return r == ',' })
	for _, one := range splitList(*c.Value) {
		list = without(list, one)
		if c.Op == kmsg.IncrementalAlterConfigOpAppend {
			list = append(list, one)
		}
	}
	return new(strings.Join(list, ",")), nil
}

func without(list []string, one string) []string {
	var rest []string
	for _, other := range list {
		if other != one {
			rest = append(rest, other)
		}
	}
	return rest
}

// alterConfig changes the settings of a topic; nothing else has any that clients may change.
func (s *Server) alterConfig(
	ctx context.Context, kind kmsg.ConfigResourceType, name string, dryRun bool, change func(*catalog.TopicChange) error,
) (errcode.Code, *string) {
	if kind != kmsg.ConfigResourceTypeTopic {
		return errcode.InvalidRequest, new("only topics have settings that clients can change")
	}
	t, code := s.ownTopic(ctx, name)
	if code != errcode.None {
		return orInvalid(code, name), nil
	}
	err := s.o.Definitions.AlterTopic(ctx, t.name, dryRun, func(t *catalog.TopicChange) error {
		if err := change(t); err != nil {
			return err
		}
		return checkSettings(t)
	})
	if err != nil {
		return topicError(err)
	}
	return errcode.None, nil
}
