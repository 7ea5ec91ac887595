package archive

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
	"golang.org/x/oauth2"
)

const (
	azureVersion = "2021-12-02" // of the REST API, as of which what is asked here is documented
	azureScope   = "https://storage.azure.com/.default"
)

// connectionKeys are the keys of a connection string that apply to blobs. Their case does not matter.
var connectionKeys = []string{"AccountName", "AccountKey", "SharedAccessSignature", "BlobEndpoint", "DefaultEndpointsProtocol", "EndpointSuffix"}

// azureLogin finds where the account is and who asks, as Azure's own tools do: by a connection
// string, by the account with its key or a SAS, or else by the identity of the pod, the machine,
// or who has logged in.
func azureLogin(endpoint string) (base string, _ service, err error) {
	set := map[string]string{"AccountName": os.Getenv("AZURE_STORAGE_ACCOUNT"), "AccountKey": os.Getenv("AZURE_STORAGE_KEY"),
		"SharedAccessSignature": os.Getenv("AZURE_STORAGE_SAS_TOKEN"), "BlobEndpoint": os.Getenv("AZURE_STORAGE_SERVICE_ENDPOINT")}
	if text := os.Getenv("AZURE_STORAGE_CONNECTION_STRING"); text != "" {
		clear(set)
		for pair := range strings.SplitSeq(text, ";") {
			name, value, _ := strings.Cut(pair, "=")
			for _, key := range connectionKeys {
				if strings.EqualFold(key, strings.TrimSpace(name)) {
					set[key] = strings.TrimSpace(value)
				}
			}
		}
	}
	account := set["AccountName"]
	base, sas, _ := strings.Cut(cmp.Or(endpoint, set["BlobEndpoint"]), "?") // the portal's service URL includes the SAS
	if base = strings.TrimSuffix(base, "/"); base == "" {
		if account == "" {
			return "", nil, errors.New("no storage account given: set AZURE_STORAGE_ACCOUNT or AZURE_STORAGE_CONNECTION_STRING")
		}
		base = cmp.Or(set["DefaultEndpointsProtocol"], "https") + "://" + account + ".blob." + cmp.Or(set["EndpointSuffix"], "core.windows.net")
	}
	if u, err := url.Parse(base); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return "", nil, fmt.Errorf("endpoint %q: use the form https://ACCOUNT.blob.core.windows.net", base)
	}
	way, err := cloudTransport()
	if err != nil {
		return "", nil, err
	}
	who := &azureCaller{next: way, account: account, sas: cmp.Or(strings.TrimPrefix(set["SharedAccessSignature"], "?"), sas)}
	c := &http.Client{Transport: who}
	switch key := set["AccountKey"]; {
	case key != "" && account == "":
		return "", nil, errors.New("AZURE_STORAGE_KEY is set, but AZURE_STORAGE_ACCOUNT is missing")
	case key != "":
		if who.key, err = base64.StdEncoding.DecodeString(key); err != nil {
			return "", nil, fmt.Errorf("invalid key for storage account %s: %w", account, err)
		}
	case who.sas == "":
		id, err := azidentity.NewDefaultAzureCredential(&azidentity.DefaultAzureCredentialOptions{ClientOptions: azcore.ClientOptions{Transport: &http.Client{Transport: way}}})
		if err != nil {
			return "", nil, err
		}
		c.Transport = &oauth2.Transport{Base: who, Source: azureTokens(id)}
	}
	return base, func() (*http.Client, error) { return c, nil }, nil
}

// azureTokens renews a token five minutes early, so that neither a slow request nor a slow clock outlasts it.
func azureTokens(id azcore.TokenCredential) oauth2.TokenSource {
	return oauth2.ReuseTokenSourceWithExpiry(nil, azureIdentity{id}, 5*time.Minute)
}

// azureIdentity gets a token for who this pod, machine or user is.
type azureIdentity struct{ of azcore.TokenCredential }

func (i azureIdentity) Token() (*oauth2.Token, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	t, err := i.of.GetToken(ctx, policy.TokenRequestOptions{Scopes: []string{azureScope}})
	if err != nil {
		return nil, fmt.Errorf("%w for Azure: set AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN, run az login, or assign an identity to this machine or pod (%s)",
			errNobody, strings.Join(strings.Fields(err.Error()), " "))
	}
	return &oauth2.Token{AccessToken: t.Token, Expiry: t.ExpiresOn}, nil
}

// azureCaller puts into each request what all have, and by what the service knows who asks.
type azureCaller struct {
	next    http.RoundTripper
	account string
	key     []byte // none: by a SAS, or by what is in the request already
	sas     string
}

func (a *azureCaller) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("X-Ms-Version", azureVersion)
	r.Header.Set("X-Ms-Date", time.Now().UTC().Format(http.TimeFormat))
	switch {
	case a.key != nil:
		sum := hmac.New(sha256.New, a.key)
		sum.Write([]byte(azureSigned(r, a.account)))
		r.Header.Set("Authorization", "SharedKey "+a.account+":"+base64.StdEncoding.EncodeToString(sum.Sum(nil)))
	case a.sas != "":
		r.URL.RawQuery = strings.TrimPrefix(r.URL.RawQuery+"&"+a.sas, "&")
	}
	return a.next.RoundTrip(r)
}

// azureSigned is what a request is signed by: "Authorize with Shared Key" in Azure's REST reference.
func azureSigned(r *http.Request, account string) string {
	size := ""
	if r.ContentLength > 0 {
		size = strconv.FormatInt(r.ContentLength, 10)
	}
	h := r.Header
	lines := []string{r.Method, h.Get("Content-Encoding"), h.Get("Content-Language"), size, h.Get("Content-MD5"), h.Get("Content-Type"), "", // X-Ms-Date is below
		h.Get("If-Modified-Since"), h.Get("If-Match"), h.Get("If-None-Match"), h.Get("If-Unmodified-Since"), h.Get("Range")}
	for _, key := range slices.Sorted(maps.Keys(h)) {
		if name := strings.ToLower(key); strings.HasPrefix(name, "x-ms-") {
			lines = append(lines, name+":"+h.Get(key))
		}
	}
	lines = append(lines, "/"+account+r.URL.EscapedPath())
	q := r.URL.Query()
	for _, key := range slices.Sorted(maps.Keys(q)) {
		lines = append(lines, key+":"+strings.Join(q[key], ","))
	}
	return strings.Join(lines, "\n")
}
