package archive

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"golang.org/x/oauth2/google"
)

type hourlyTokens struct{}

func (hourlyTokens) GetToken(context.Context, policy.TokenRequestOptions) (azcore.AccessToken, error) {
	return azcore.AccessToken{Token: "t", ExpiresOn: time.Now().Add(time.Hour)}, nil
}

func TestAzureTokenIsRenewedEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tokens := azureTokens(hourlyTokens{})
		for range 2 {
			if token, err := tokens.Token(); err != nil || time.Until(token.Expiry) != time.Hour {
				t.Errorf("got %+v, %v", token, err)
			}
			time.Sleep(56 * time.Minute)
		}
	})
}

func TestGoogleMachineIsProbedAgain(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"access_token":"machine","expires_in":3600}`)
	}))
	defer server.Close()
	t.Setenv("HOME", t.TempDir())
	t.Setenv("GCE_METADATA_HOST", server.Listener.Addr().String())
	notFound := func(context.Context, ...string) (*google.Credentials, error) { return nil, errNobody }
	t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", "missing.json")
	if _, err := googleTokens(t.Context(), notFound); !errors.Is(err, errNobody) {
		t.Errorf("a wrong key file gave %v", err)
	}
	t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", "")
	tokens, err := googleTokens(t.Context(), notFound)
	if err != nil {
		t.Fatal(err)
	}
	if token, err := tokens.Token(); err != nil || token.AccessToken != "machine" {
		t.Errorf("got %+v, %v", token, err)
	}
}
