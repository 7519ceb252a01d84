// SPDX-License-Identifier: Apache-2.0

package shoal

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf16"
)

// A Config has the settings of a client. Only Nodes is required. [LoadConfig] fills one from a URL
// and the environment.
type Config struct {
	// Nodes has the addresses of some nodes, each as "host:port". The client learns the others from
	// them. A name may stand for several nodes.
	Nodes []string
	// Token is the client's secret, if the nodes ask for one. Printing a Config hides it. But fmt calls
	// no methods of unexported fields, so keep a *Config in such a field.
	Token string
	// ClusterID names the only cluster that the client may use. Without it, the client stays with
	// the first cluster that answers.
	ClusterID string

	// Timeout is the default of the option [Timeout]. 0 stands for five seconds.
	Timeout time.Duration
	// Consistency is the level of the calls for which neither the call nor its [Bucket] has one.
	Consistency Level

	// Zone makes the client prefer the owners in that zone, as long as they are fit and quick.
	Zone string
	// Region is the client's home. Without it, that is the region of the first node in Nodes that
	// answers.
	Region string
	// Failover names the regions that the client may use, in this order, while its home is down.
	Failover []string

	// TLS makes the client use TLS. An empty tls.Config trusts the system's authorities.
	TLS *tls.Config
	// CAFile names a PEM file with the authorities to trust. CertificateFile and KeyFile name the
	// client's own certificate and its key, which may be in one file. Each of them turns TLS on, and
	// takes the place of the same setting in TLS. The files are read again for each new connection,
	// so you can renew them while the program runs.
	CAFile, CertificateFile, KeyFile string

	// Logf, for example log.Printf, gets a line when a node fails, ails or recovers, and when the
	// client changes its region. It also gets one warning if the Value of an [Item] to delete looks like
	// a context. Without Logf, that warning goes to the standard logger, and the rest nowhere.
	Logf func(format string, arguments ...any)

	// OnRequest gets a [Report] for each call that has ended, with the call's context, for metrics and
	// traces. It runs in the goroutine of the call before that returns, so it should be quick.
	OnRequest func(context.Context, Report)

	tokenProblem string // why LoadConfig could not use SHOAL_TOKEN_FILE
	unnamed      bool   // LoadConfig has found no nodes, and has taken defaultAddress
}

const defaultAddress = "127.0.0.1:7401"

// String shows the settings without the token, so that you can log them.
func (config Config) String() string { return config.format("%+v") }

// GoString hides the token from the verb %#v.
func (config Config) GoString() string { return config.format("%#v") }

// Format hides the token from all other verbs, also from those that do not fit.
func (config Config) Format(state fmt.State, verb rune) {
	if verb == 'v' && state.Flag('#') {
		io.WriteString(state, config.GoString())
	} else {
		io.WriteString(state, config.String())
	}
}

func (config Config) format(verb string) string {
	if config.Token != "" {
		config.Token = "[hidden]"
	}
	type fields Config // It has no methods, so fmt does not come back here.
	return strings.Replace(fmt.Sprintf(verb, fields(config)), "shoal.fields", "shoal.Config", 1)
}

var (
	urlPattern     = regexp.MustCompile(`(?i)^(shoals?)://(?:([^/?#]*)@)?([^/?#@]+)/?(?:\?([^#@]*))?$`)
	schemePattern  = regexp.MustCompile(`(?i)^shoals?://`)
	addressPattern = regexp.MustCompile(`^(?:\[([\w:.%-]+)\]|([\w.-]{1,254})):(\d{1,5})$`)
	secretPattern  = regexp.MustCompile(`(?i)(^|[^/0-9a-f])[0-9a-f]{40}`) // a token or a cluster key
	tokenPattern   = regexp.MustCompile(`^[!-~]{1,63}\.[!-~]+$`)
)

// LoadConfig returns the settings that a URL and the environment give, for you to change and pass
// to [New]. The URL wins over the variables. It has this form, with shoals:// for TLS:
//
//	shoal://[TOKEN@]HOST[:PORT][,HOST[:PORT]...][?NAME=VALUE[&NAME=VALUE...]]
//
// The port is 7401 by default. The names are cluster_id, consistency, failover, region, timeout_ms
// and zone. If the URL is empty, the nodes are those of SHOAL_NODES, or else 127.0.0.1:7401.
//
// The other variables are SHOAL_TOKEN_FILE, SHOAL_CLIENT_CONSISTENCY, SHOAL_CLIENT_ZONE,
// SHOAL_CLIENT_REGION and SHOAL_FAILOVER. With TLS, there are also SHOAL_CA_FILE,
// SHOAL_CERTIFICATE_FILE, SHOAL_KEY_FILE and SHOAL_SERVER_NAME.
func LoadConfig(url string) (Config, error) {
	variable := func(name string) string { return strings.TrimSpace(os.Getenv("SHOAL_" + name)) }
	config := Config{Consistency: Level(variable("CLIENT_CONSISTENCY")), Zone: variable("CLIENT_ZONE"),
		Region: variable("CLIENT_REGION"), Failover: splitList(variable("FAILOVER"))}
	var err error
	if url = strings.TrimSpace(url); url != "" {
		err = config.takeURL(url)
	} else if nodes := variable("NODES"); nodes == "" {
		config.Nodes, config.unnamed = []string{defaultAddress}, true
	} else if err = config.takeNodes(nodes); err != nil {
		err = fmt.Errorf("SHOAL_NODES: %w", err)
	}
	if level := string(config.Consistency); err == nil && level != "" && level == variable("CLIENT_CONSISTENCY") {
		if _, wrong := levelIndex(level); wrong != nil {
			err = errors.New("SHOAL_CLIENT_CONSISTENCY: " + wrong.Message)
		}
	}
	if path := variable("TOKEN_FILE"); err == nil && path != "" && config.Token == "" {
		// A program that names its nodes may need no token, even if SHOAL_TOKEN_FILE is set for the
		// tool.
		if config.Token, err = readToken(path); err != nil && url != "" {
			config.tokenProblem, err = err.Error(), nil
		}
	}
	if err != nil {
		return Config{}, fmt.Errorf("shoal: %w", err)
	}
	if config.TLS != nil {
		config.CAFile, config.TLS.ServerName = variable("CA_FILE"), variable("SERVER_NAME")
		config.CertificateFile, config.KeyFile = variable("CERTIFICATE_FILE"), variable("KEY_FILE")
	}
	return config, nil
}

func splitList(list string) (names []string) {
	for _, name := range strings.Split(list, ",") {
		if name = strings.TrimSpace(name); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// wrongURL adds the right form to the fault.
func wrongURL(fault string) error {
	return errors.New("the URL " + fault + "; a URL is written " +
		"shoal://[TOKEN@]HOST[:PORT][,HOST[:PORT]...][?NAME=VALUE], or shoals://... for TLS")
}

// faultOf says why urlPattern does not match. It quotes nothing, because any part may be a token.
func faultOf(text string) string {
	_, rest, hasScheme := strings.Cut(text, "://")
	nodes, _, _ := strings.Cut(rest[strings.LastIndex(rest, "@")+1:], "?")
	switch {
	case !hasScheme:
		return "lacks shoal:// at its beginning"
	case !schemePattern.MatchString(text):
		return "has another scheme than shoal:// or shoals://"
	case strings.Trim(nodes, "/") == "":
		return "names no node"
	case strings.Contains(nodes, "://"):
		return "has more than one scheme"
	case strings.Contains(strings.TrimSuffix(nodes, "/"), "/"):
		return "has a path, but a bucket is named with Client.Bucket"
	}
	return "has a /, ?, # or @ that must be percent-encoded"
}

// takeURL never shows the token in an error.
func (config *Config) takeURL(text string) error {
	match := urlPattern.FindStringSubmatch(text)
	if match == nil {
		return wrongURL(faultOf(text))
	}
	token, tokenErr := url.PathUnescape(match[2])
	nodes, nodesErr := url.PathUnescape(match[3])
	settings, settingsErr := url.ParseQuery(match[4])
	if tokenErr != nil || nodesErr != nil || settingsErr != nil {
		return wrongURL("has a % or a ; that must be percent-encoded")
	}
	config.Token = token
	for name, values := range settings {
		given := strings.TrimSpace(values[len(values)-1])
		if err := checkSetting(name, given, values); err != nil {
			return err
		}
		switch name {
		case "cluster_id":
			config.ClusterID = given
		case "consistency":
			config.Consistency = Level(given)
		case "failover":
			config.Failover = splitList(given)
		case "region":
			config.Region = given
		case "zone":
			config.Zone = given
		case "timeout_ms":
			ms, err := strconv.ParseUint(given, 10, 32)
			if err != nil || ms == 0 {
				return fmt.Errorf("timeout_ms in the URL must be a number above 0, not %q", given)
			}
			config.Timeout = time.Duration(ms) * time.Millisecond
		default:
			return fmt.Errorf("the URL has an unknown setting %q; known: cluster_id, consistency, "+
				"failover, region, timeout_ms, zone", name)
		}
	}
	return config.takeNodes(match[1] + "://" + nodes)
}

// checkSetting takes the last value of a setting in the URL, and all its values.
func checkSetting(name, given string, values []string) error {
	for _, value := range values {
		if strings.TrimSpace(value) != given {
			return fmt.Errorf("the URL has several values for %s; give only one", name)
		}
	}
	if given == "" && (name == "cluster_id" || name == "consistency") {
		return fmt.Errorf("%s is empty in the URL; give a value, or leave it out", name)
	}
	return nil
}

func (config *Config) takeNodes(list string) error {
	for _, address := range splitList(list) {
		scheme := schemePattern.FindString(address)
		if strings.EqualFold(scheme, "shoals://") {
			config.TLS = &tls.Config{}
		}
		if address = address[len(scheme):]; strings.LastIndex(address, ":") <= strings.LastIndex(address, "]") {
			address += ":7401"
		}
		if _, _, err := splitAddress(address); err != nil {
			return err
		}
		config.Nodes = append(config.Nodes, address)
	}
	return nil
}

func splitAddress(address string) (name, port string, err error) {
	if secretPattern.MatchString(address) || strings.Contains(address, "@") {
		// A token must not be sent to a name server or appear in an error message.
		return "", "", errors.New("the address of a node must not hold a token")
	}
	if match := addressPattern.FindStringSubmatch(address); match != nil {
		if number, err := strconv.ParseUint(match[3], 10, 16); err == nil && number > 0 {
			return match[1] + match[2], match[3], nil
		}
	}
	return "", "", fmt.Errorf("a node is written HOST:PORT or [IPv6]:PORT, not %q", address)
}

func cleanToken(token string) string { return strings.TrimSpace(strings.TrimPrefix(token, "\ufeff")) }

func readFile(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.LimitReader(file, 1<<20))
}

// decodeText decodes UTF-16 if the data begins with its byte order mark. All other data is UTF-8.
func decodeText(data []byte) string {
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		if len(data) >= 2 && order.Uint16(data) == '\ufeff' {
			units := make([]uint16, len(data)/2)
			for i := range units {
				units[i] = order.Uint16(data[2*i:])
			}
			return string(utf16.Decode(units))
		}
	}
	return string(data)
}

// firstLine skips blank lines and comments.
func firstLine(text string) string {
	for _, line := range strings.FieldsFunc(text, func(c rune) bool { return c == '\r' || c == '\n' }) {
		if line = cleanToken(line); line != "" && line[0] != '#' {
			return line
		}
	}
	return ""
}

func readToken(path string) (string, error) {
	data, err := readFile(path)
	token := firstLine(decodeText(data))
	// Another file may be named by mistake. Its content, such as the cluster key, must not be sent.
	cause := "as 'shoald --make-token NAME' prints it"
	switch {
	case tokenPattern.MatchString(token):
		return token, nil
	case secretPattern.MatchString(path):
		return "", errors.New("SHOAL_TOKEN_FILE must name a file that holds the token, not the token itself")
	case err != nil:
		return "", fmt.Errorf("SHOAL_TOKEN_FILE: %w", err)
	case strings.Contains(token, "\x00"):
		cause = "but a NUL byte, as UTF-16 without a byte order mark does; save it as UTF-8"
	case strings.IndexFunc(token, func(c rune) bool { return c < ' ' || c > '~' }) >= 0:
		cause = "but a character that is not printable ASCII"
	}
	return "", fmt.Errorf("SHOAL_TOKEN_FILE: %s holds no token, %s", path, cause)
}

func (config *Config) check() error {
	if len(config.Nodes) == 0 {
		return errors.New("name at least one node, as HOST:PORT")
	}
	for _, address := range config.Nodes {
		if _, _, err := splitAddress(address); err != nil {
			return err
		}
	}
	fits := func(name string, size int) bool {
		return len(name) <= size && strings.IndexFunc(name, unicode.IsControl) < 0
	}
	for _, name := range append([]string{config.Region}, config.Failover...) {
		if !fits(name, 31) || strings.Contains(name, ",") || len(config.Failover) > 5 {
			return errors.New("a client has one region and at most 5 for failover, each with a name of " +
				"1 to 31 bytes")
		}
	}
	if !fits(config.Zone, 63) {
		return errors.New("the name of a zone has at most 63 bytes, all printable")
	}
	return nil
}

// tlsSettings makes the tls.Config for each new connection.
type tlsSettings struct {
	base                 *tls.Config
	ca, certificate, key string

	mu     sync.Mutex
	loaded *tls.Config // from the last files that could be used
	once   bool        // a file is a pipe or the like, which cannot be read again
}

// newTLSSettings returns nil if the client does not use TLS.
func newTLSSettings(config *Config) (*tlsSettings, error) {
	t := &tlsSettings{base: config.TLS.Clone(), ca: config.CAFile, certificate: config.CertificateFile,
		key: config.KeyFile}
	if t.base == nil {
		if t.ca+t.certificate+t.key == "" {
			return nil, nil
		}
		t.base = &tls.Config{}
	}
	if t.key == "" {
		t.key = t.certificate
	} else if t.certificate == "" {
		return nil, fmt.Errorf("the key %s is given without its certificate", t.key)
	}
	for _, path := range []*string{&t.ca, &t.certificate, &t.key} {
		if status, err := os.Stat(*path); err == nil {
			t.once = t.once || !status.Mode().IsRegular()
			if absolute, err := filepath.Abs(*path); err == nil {
				*path = absolute // The program may change its directory.
			}
		}
	}
	return t, t.load()
}

func (t *tlsSettings) load() error {
	config := t.base.Clone()
	if t.ca != "" {
		data, err := readPEM(t.ca)
		if err != nil {
			return err
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(plainCertificates(data, true)) {
			return fmt.Errorf("%s holds no certificate in the PEM format that may be trusted for servers", t.ca)
		}
	}
	if t.certificate != "" {
		certificate, err := readPEM(t.certificate)
		key := certificate
		if err == nil && t.key != t.certificate {
			key, err = readPEM(t.key)
		}
		if err != nil {
			return err
		}
		pair, err := tls.X509KeyPair(plainCertificates(certificate, false), key)
		if err != nil {
			return fmt.Errorf("the certificate %s cannot be used with the key %s: %w", t.certificate, t.key, err)
		}
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &pair, nil
		}
	}
	t.loaded = config
	return nil
}

// configFor also returns why the files could not be read again. They may be halfway through a
// renewal, so the former ones then stay in use.
func (t *tlsSettings) configFor(name string) (config *tls.Config, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.once {
		err = t.load()
	}
	if config = t.loaded.Clone(); config.ServerName == "" {
		config.ServerName, _, _ = strings.Cut(name, "%")
	}
	return config, err
}
