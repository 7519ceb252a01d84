// SPDX-License-Identifier: Apache-2.0

package shoal

// This file makes Go take the PEM files that OpenSSL takes, so that all clients can share them.

import (
	"encoding/asn1"
	"encoding/pem"
	"strings"
)

var (
	usageServer = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 1}
	usageAny    = asn1.ObjectIdentifier{2, 5, 29, 37, 0}
)

// readPEM removes what editors add, which is a byte order mark and indentation. It also separates
// blocks that were joined without a newline.
func readPEM(path string) ([]byte, error) {
	data, err := readFile(path)
	lines := strings.Split(strings.ReplaceAll(string(data), "-----BEGIN ", "\n-----BEGIN "), "\n")
	for i, line := range lines {
		lines[i] = cleanToken(line)
	}
	return []byte(strings.Join(lines, "\n")), err
}

// plainCertificates replaces each block that `openssl x509 -trustout` has written with its certificate.
// Among authorities, it leaves out one that is marked as not to be trusted for servers.
func plainCertificates(data []byte, authorities bool) (plain []byte) {
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "TRUSTED CERTIFICATE" {
			var certificate asn1.RawValue
			marks, err := asn1.Unmarshal(block.Bytes, &certificate)
			if err != nil || authorities && !vouchesForServers(marks) {
				continue
			}
			block = &pem.Block{Type: "CERTIFICATE", Bytes: certificate.FullBytes}
		}
		plain = append(plain, pem.EncodeToMemory(block)...)
	}
	return plain
}

// vouchesForServers reads OpenSSL's X509_CERT_AUX, which may be missing.
func vouchesForServers(encoded []byte) bool {
	var marks struct {
		Trusted  []asn1.ObjectIdentifier `asn1:"optional"`
		Rejected []asn1.ObjectIdentifier `asn1:"optional,tag:0"`
	}
	if _, err := asn1.Unmarshal(encoded, &marks); err != nil {
		return len(encoded) == 0
	}
	namesServers := func(usages []asn1.ObjectIdentifier) bool {
		for _, usage := range usages {
			if usage.Equal(usageServer) || usage.Equal(usageAny) {
				return true
			}
		}
		return false
	}
	return !namesServers(marks.Rejected) && (len(marks.Trusted) == 0 || namesServers(marks.Trusted))
}
