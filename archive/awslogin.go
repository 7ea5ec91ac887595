package archive

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"theseus/internal/shared/shellquote"
)

// roleTimeout limits a request for the machine's role. Outside a cloud it gets no response.
const roleTimeout = 5 * time.Second

// awsLogin finds credentials where the AWS tools do. The first source that is configured
// decides. If it fails, no later one is tried, because that would act under another identity.
type awsLogin struct{ current credentials.Provider }

func (l *awsLogin) IsExpired() bool { return l.current == nil || l.current.IsExpired() }

func (l *awsLogin) Retrieve() (credentials.Value, error) { return l.RetrieveWithCredContext(nil) }

// RetrieveWithCredContext reads the files again, so that a long run picks up rotated keys.
func (l *awsLogin) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	l.current = nil
	c, err := loadAWSConfig()
	if err != nil {
		return credentials.Value{}, err
	}
	p, source, err := c.provider(cc)
	var v credentials.Value
	if err == nil {
		v, err = retrieve(p, cc)
	}
	if err != nil {
		why := strings.Join(strings.Fields(err.Error()), " ")
		if source == "" {
			return v, fmt.Errorf("no AWS credentials found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, or attach an IAM role to this machine (%s)", why)
		}
		return v, fmt.Errorf("get AWS credentials from %s: %s", source, why)
	}
	l.current = p
	return v, nil
}

func retrieve(p credentials.Provider, cc *credentials.CredContext) (credentials.Value, error) {
	v, err := p.RetrieveWithCredContext(cc)
	if err == nil && (v.AccessKeyID == "" || v.SecretAccessKey == "") {
		err = errors.New("both an access key id and a secret access key are required")
	}
	return v, err
}

// provider selects the source of credentials, and names it unless it is the machine's role.
func (c awsConfig) provider(cc *credentials.CredContext) (p credentials.Provider, source string, err error) {
	profile, found := c.profiles[c.name]
	keys := cmp.Or(os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_SECRET_ACCESS_KEY"), os.Getenv("AWS_ACCESS_KEY"), os.Getenv("AWS_SECRET_KEY"))
	role, token := profile["role_arn"], os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE")
	switch {
	case keys != "" && (role == "" || profile["credential_source"] != "Environment"):
		return &credentials.EnvAWS{}, "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", nil
	case role != "", c.named && !found:
	case token != "" && !profile.hasLogin(): // a pod's injected token must not displace the keys that it was given
		p = c.webIdentity(cc, os.Getenv("AWS_ROLE_ARN"), token, os.Getenv("AWS_ROLE_SESSION_NAME"))
		return p, "AWS_WEB_IDENTITY_TOKEN_FILE", nil
	case !profile.hasLogin():
		p, err = machineRole()
		return p, "", err
	}
	p, err = c.profileProvider(cc, []string{c.name})
	return p, "profile " + c.name, err
}

// hasLogin reports whether a profile says anything about credentials.
func (s awsSection) hasLogin() bool {
	return slices.ContainsFunc([]string{"aws_access_key_id", "aws_secret_access_key", "credential_process", "sso_session", "sso_start_url", "sso_role_name",
		"login_session", "source_profile", "credential_source", "web_identity_token_file"}, func(key string) bool { return s[key] != "" })
}

// profileProvider resolves the last profile of chain, which lists the source_profile references
// followed so far.
func (c awsConfig) profileProvider(cc *credentials.CredContext, chain []string) (credentials.Provider, error) {
	name := chain[len(chain)-1]
	s, found := c.profiles[name]
	switch {
	case !found:
		return nil, fmt.Errorf("profile %s is in neither ~/.aws/config nor ~/.aws/credentials: check AWS_PROFILE and source_profile", name)
	case s["aws_access_key_id"] != "" && len(chain) > 1: // a source's own keys come before its role
		return credentialsOf(s), nil
	case slices.Index(chain, name) < len(chain)-1:
		return nil, fmt.Errorf("source_profile forms a loop (%s): let it end at a profile with keys", strings.Join(chain, ", "))
	case s["role_arn"] != "":
		return c.assumeRole(cc, s, chain)
	case s["login_session"] != "":
		return nil, errors.New("login_session is not supported: use a profile with " +
			"credential_process = aws configure export-credentials --profile " + shellquote.Word(name))
	case cmp.Or(s["source_profile"], s["credential_source"], s["web_identity_token_file"]) != "" && s["aws_access_key_id"] == "":
		return nil, fmt.Errorf("profile %s names a source of credentials for a role, but no role: set role_arn", name)
	case s["credential_process"] != "" && s["aws_access_key_id"] == "" && s["sso_role_name"] == "":
		return &awsProcess{command: s["credential_process"]}, nil
	}
	return &credentials.FileAWSCredentials{Profile: name}, nil
}

func credentialsOf(s awsSection) credentials.Provider {
	return &credentials.Static{Value: credentials.Value{AccessKeyID: s["aws_access_key_id"], SecretAccessKey: s["aws_secret_access_key"],
		SessionToken: s["aws_session_token"], SignerType: credentials.SignatureV4}}
}

// assumeRole resolves a profile that has role_arn.
func (c awsConfig) assumeRole(cc *credentials.CredContext, s awsSection, chain []string) (_ credentials.Provider, err error) {
	seconds, err := strconv.Atoi(cmp.Or(s["duration_seconds"], "3600"))
	if err != nil {
		return nil, fmt.Errorf("duration_seconds is %q: use a number of seconds", s["duration_seconds"])
	}
	var source credentials.Provider
	switch from, kind := s["source_profile"], s["credential_source"]; {
	case s["mfa_serial"] != "":
		return nil, errors.New("mfa_serial is not supported, because it needs a prompt: export the keys with aws configure export-credentials, or use a role without MFA")
	case from != "" && kind != "":
		return nil, errors.New("both source_profile and credential_source are set: remove one")
	case from != "":
		source, err = c.profileProvider(cc, append(chain, from))
	case kind == "Environment":
		source = &credentials.EnvAWS{}
	case kind == "EcsContainer" && !inContainer():
		return nil, errors.New("credential_source is EcsContainer, but neither AWS_CONTAINER_CREDENTIALS_RELATIVE_URI nor AWS_CONTAINER_CREDENTIALS_FULL_URI is set")
	case kind == "EcsContainer" && os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "": // minio-go would use that identity
		return nil, errors.New("credential_source is EcsContainer, but AWS_WEB_IDENTITY_TOKEN_FILE is set too: unset it")
	case kind == "EcsContainer":
		source, err = machineRole()
	case kind == "Ec2InstanceMetadata":
		source, err = instanceRole()
	case kind == "" && s["web_identity_token_file"] != "":
		return c.webIdentity(cc, s["role_arn"], s["web_identity_token_file"], s["role_session_name"]), nil
	default:
		return nil, errors.New("role_arn needs source_profile, web_identity_token_file, or a credential_source of Environment, Ec2InstanceMetadata or EcsContainer")
	}
	if err != nil {
		return nil, err
	}
	v, err := retrieve(source, cc)
	if err != nil {
		return nil, fmt.Errorf("get the credentials that assume %s: %w", s["role_arn"], err)
	}
	endpoint, region := c.sts()
	return &credentials.STSAssumeRole{STSEndpoint: endpoint, Options: credentials.STSAssumeRoleOptions{
		AccessKey: v.AccessKeyID, SecretKey: v.SecretAccessKey, SessionToken: v.SessionToken, Location: region, DurationSeconds: seconds,
		RoleARN: s["role_arn"], RoleSessionName: cmp.Or(s["role_session_name"], "theseus-backup"), ExternalID: s["external_id"],
	}}, nil
}

func (c awsConfig) webIdentity(cc *credentials.CredContext, role, tokenFile, session string) credentials.Provider {
	p := &credentials.STSWebIdentity{RoleARN: role}
	if session != "" {
		named := namedSession{name: session, next: http.DefaultTransport}
		if cc != nil && cc.Client != nil && cc.Client.Transport != nil {
			named.next = cc.Client.Transport
		}
		p.Client = &http.Client{Transport: named}
	}
	p.STSEndpoint, _ = c.sts()
	credentials.WithWebIdentityTokenFile(tokenFile)(p)
	return p
}

func inContainer() bool {
	return cmp.Or(os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"), os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI")) != ""
}

// machineRole returns the role of the container or, outside one, of the EC2 instance.
func machineRole() (credentials.Provider, error) {
	p := &credentials.IAM{Client: &http.Client{Timeout: roleTimeout}}
	if inContainer() {
		return p, nil
	}
	if metadataDisabled() {
		return nil, errMetadataDisabled
	}
	p.Endpoint = metadataEndpoint()
	return p, nil
}
