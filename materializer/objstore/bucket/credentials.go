package bucket

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"kalamlog.dev/kalam/internal/system/clock"
)

const (
	// metadataTimeout bounds a request for the credentials of a role.
	metadataTimeout = 5 * time.Second
	// renewalPause is how long credentials that are still valid are used after a failed renewal.
	renewalPause = 10 * time.Second
)

func (o *Options) providers() []credentials.Provider {
	if o.AccessKey != "" {
		keys := credentials.Value{AccessKeyID: o.AccessKey, SecretAccessKey: o.SecretKey, SignerType: credentials.SignatureV4}
		return []credentials.Provider{&credentials.Static{Value: keys}}
	}
	all := []credentials.Provider{&credentials.EnvAWS{}, &profile{}}
	if o.MetadataLookup && !strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true") {
		all = append(all, &credentials.IAM{Client: &http.Client{Timeout: metadataTimeout}})
	}
	return all
}

// credentialsError reports that a source of credentials has failed. It is transient.
type credentialsError struct{ cause error }

func (e credentialsError) Error() string {
	if exit, ok := errors.AsType[*exec.ExitError](e.cause); ok {
		line, _, _ := strings.Cut(strings.TrimSpace(string(exit.Stderr)), "\n")
		return strings.TrimSuffix(fmt.Sprintf("obtain credentials: credential_process: %v: %.200s", exit, line), ": ")
	}
	return "obtain credentials: " + e.cause.Error()
}

// chain takes credentials from the first provider that has some. Unlike credentials.Chain, it does
// not fall back to unsigned requests when a provider fails. The client library serializes the calls
// of the methods of credentials.Provider.
type chain struct {
	providers []credentials.Provider

	current   credentials.Provider // the source of value, or nil
	value     credentials.Value
	postponed time.Time // no renewal is attempted before this time

	unsigned atomic.Pointer[string] // why requests are not signed, or nil
}

// IsExpired implements credentials.Provider.
func (c *chain) IsExpired() bool {
	return c.current == nil || c.current.IsExpired() && !clock.System{}.Now().Before(c.postponed)
}

// Retrieve implements credentials.Provider.
func (c *chain) Retrieve() (credentials.Value, error) { return c.RetrieveWithCredContext(nil) }

// RetrieveWithCredContext implements credentials.Provider. Providers renew credentials before they
// expire, so the old ones often bridge a failure.
func (c *chain) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	for attempt := 1; ; attempt++ {
		err := c.lookUp(cc)
		if err == nil || c.postponeRenewal() {
			return c.value, nil
		}
		if attempt == attempts {
			return credentials.Value{}, credentialsError{err}
		}
		clock.Sleep(context.Background(), firstPause)
	}
}

// postponeRenewal reports whether the current credentials stay valid well beyond the next attempt.
func (c *chain) postponeRenewal() bool {
	next := clock.System{}.Now().Add(renewalPause)
	if !c.value.Expiration.After(next.Add(renewalPause)) {
		return false
	}
	c.postponed = next
	return true
}

// lookUp sets c.value. A failed renewal does not change the provider, whose identity may have other
// rights.
func (c *chain) lookUp(cc *credentials.CredContext) (failure error) {
	why := "no credentials were found"
	for _, p := range c.providers {
		v, err := p.RetrieveWithCredContext(cc)
		_, isRole := p.(*credentials.IAM)
		switch {
		case err == nil && (v.AccessKeyID != "" || v.SecretAccessKey != ""):
			c.current, c.value = p, v
			c.unsigned.Store(nil)
			return nil
		case err == nil:
		case p == c.current && !errors.Is(err, fs.ErrNotExist):
			return err
		case isRole && isRoleConfigured(), !isRole && isProfileFailure(err):
			failure = cmp.Or(failure, err)
		case !errors.Is(err, fs.ErrNotExist):
			why += "; " + err.Error()
		}
	}
	if failure == nil {
		c.current, c.value = nil, credentials.Value{SignerType: credentials.SignatureAnonymous}
		c.unsigned.Store(&why)
	}
	return failure
}

// isRoleConfigured reports whether the environment names a role. The role of an EC2 instance needs
// no variable, so a first failure to get it looks like a machine without one.
func isRoleConfigured() bool {
	names := []string{"AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI"}
	return slices.ContainsFunc(names, func(name string) bool { return os.Getenv(name) != "" })
}

// isProfileFailure reports whether err comes from the process or the sign-on service of a profile.
func isProfileFailure(err error) bool {
	return errors.As(err, new(*exec.ExitError)) || errors.As(err, new(*json.SyntaxError)) || errors.As(err, new(*url.Error))
}

// explain adds the reason to the refusal of a request that was not signed.
func (c *chain) explain(err error) error {
	r, refused := errors.AsType[minio.ErrorResponse](err)
	if why := c.unsigned.Load(); why != nil && refused && r.StatusCode == http.StatusForbidden {
		return fmt.Errorf("%w (the request was not signed: %s)", err, *why)
	}
	return err
}
