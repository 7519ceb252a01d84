// SPDX-License-Identifier: Apache-2.0

// Package shoal stands for the client under its name of release 0.8; see go.work.
package shoal

import current "shoal.invalid/shoal"

type (
	Client = current.Client
	Config = current.Config
)

var New = current.New
