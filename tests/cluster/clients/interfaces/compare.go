// SPDX-License-Identifier: Apache-2.0

// Prints what breaks programs when the Go client in the first folder is replaced by the one in the second.
package main

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/exp/apidiff"
)

var standard = importer.Default()

// A client has its packages by their folders.
type client map[string]*types.Package

func (c client) Import(path string) (*types.Package, error) {
	if path == "shoal.invalid/shoal" {
		return c["."], nil
	}
	return standard.Import(path)
}

func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

func (c client) load(root, folder string) *types.Package {
	positions, directory := token.NewFileSet(), filepath.Join(root, folder)
	var files []*ast.File
	for _, name := range must(build.ImportDir(directory, 0)).GoFiles {
		files = append(files, must(parser.ParseFile(positions, filepath.Join(directory, name), nil, 0)))
	}
	config := types.Config{Importer: c, IgnoreFuncBodies: true}
	c[folder] = must(config.Check(filepath.Join("shoal", folder), positions, files, nil))
	return c[folder]
}

// literalFields names the fields of a struct that a program can write as a literal without field
// names. For any other declaration, it returns "".
func literalFields(declared types.Object) string {
	if _, isType := declared.(*types.TypeName); !isType || !declared.Exported() {
		return ""
	}
	fields, isStruct := declared.Type().Underlying().(*types.Struct)
	var names []string
	for i := 0; isStruct && i < fields.NumFields(); i++ {
		if !fields.Field(i).Exported() {
			return ""
		}
		names = append(names, fields.Field(i).Name())
	}
	return strings.Join(names, ", ")
}

func main() {
	oldClient, newClient := client{}, client{}
	// The last release also has "shoaltest", for the module's former name. The changelog announces its end.
	for _, folder := range []string{".", "shoaltest/v2"} {
		old, now := oldClient.load(os.Args[1], folder), newClient.load(os.Args[2], folder)
		for _, change := range apidiff.Changes(old, now).Changes {
			if !change.Compatible {
				fmt.Println(change.Message)
			}
		}
		// apidiff allows new fields, although they break such literals.
		for _, name := range old.Scope().Names() {
			before, after := literalFields(old.Scope().Lookup(name)), literalFields(now.Scope().Lookup(name))
			if before != "" && before != after {
				fmt.Printf("%s: its literals had the fields {%s}, and now need {%s}\n", name, before, after)
			}
		}
	}
}
