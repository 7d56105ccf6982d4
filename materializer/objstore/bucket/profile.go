package bucket

import (
	"cmp"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"
)

// noArguments is the error of the client library for a credential_process without arguments.
const noArguments = "invalid credential process args"

// profile provides the credentials of an AWS profile. Unlike the client library, it also runs a
// credential_process without arguments.
type profile struct{ credentials.FileAWSCredentials }

// RetrieveWithCredContext implements credentials.Provider.
func (p *profile) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	v, err := p.FileAWSCredentials.RetrieveWithCredContext(cc)
	if err == nil || err.Error() != noArguments {
		return v, err
	}
	out, err := exec.CommandContext(context.Background(), profileProcess()).Output()
	if err != nil {
		return v, err
	}
	var keys struct {
		AccessKeyID, SecretAccessKey, SessionToken string
		Expiration                                 time.Time
	}
	if err := json.Unmarshal(out, &keys); err != nil {
		return v, err
	}
	p.SetExpiration(keys.Expiration, credentials.DefaultExpiryWindow)
	return credentials.Value{
		AccessKeyID: keys.AccessKeyID, SecretAccessKey: keys.SecretAccessKey, SessionToken: keys.SessionToken,
		Expiration: keys.Expiration, SignerType: credentials.SignatureV4,
	}, nil
}

// profileProcess returns the credential_process of the current profile, or "".
func profileProcess() string {
	name := cmp.Or(os.Getenv("AWS_PROFILE"), "default")
	return cmp.Or(
		processIn("AWS_SHARED_CREDENTIALS_FILE", "credentials", name),
		processIn("AWS_CONFIG_FILE", "config", "profile "+name),
		processIn("AWS_CONFIG_FILE", "config", name),
	)
}

// processIn reads the file that a variable names, or else the one in ~/.aws.
func processIn(variable, file, section string) string {
	path := os.Getenv(variable)
	if home, err := os.UserHomeDir(); err == nil && path == "" {
		path = filepath.Join(home, ".aws", file)
	}
	content, err := ini.Load(path)
	if err != nil {
		return ""
	}
	return content.Section(section).Key("credential_process").String()
}
