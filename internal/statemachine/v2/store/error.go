package store

import (
	"errors"
	"strconv"
	"strings"
)

// Code is an error code of the v2 API. It is an error itself, for use with [errors.Is].
type Code int

// The codes that Theseus returns.
const (
	KeyNotFound        Code = 100
	CompareFailed      Code = 101
	NotFile            Code = 102
	NotDir             Code = 104
	KeyExists          Code = 105
	RootReadOnly       Code = 107
	DirNotEmpty        Code = 108
	Unauthorized       Code = 110
	PrevValueRequired  Code = 201
	TTLNotNumber       Code = 202
	IndexNotNumber     Code = 203
	InvalidField       Code = 209
	InvalidForm        Code = 210
	RefreshWithValue   Code = 211
	RefreshTTLRequired Code = 212
	RaftInternal       Code = 300
	HistoryCleared     Code = 401
)

var messages = map[Code]string{
	KeyNotFound:        "Key not found",
	CompareFailed:      "Compare failed",
	NotFile:            "Not a file",
	NotDir:             "Not a directory",
	KeyExists:          "Key already exists",
	RootReadOnly:       "Root is read only",
	DirNotEmpty:        "Directory not empty",
	Unauthorized:       "The request requires user authentication",
	PrevValueRequired:  "PrevValue is Required in POST form",
	TTLNotNumber:       "The given TTL in POST form is not a number",
	IndexNotNumber:     "The given index in POST form is not a number",
	InvalidField:       "Invalid field",
	InvalidForm:        "Invalid POST form",
	RefreshWithValue:   "Value provided on refresh",
	RefreshTTLRequired: "A TTL must be provided on refresh",
	RaftInternal:       "Raft Internal Error",
	HistoryCleared:     "The event in requested index is outdated and cleared",
}

// Error returns etcd's message for the code.
func (c Code) Error() string { return messages[c] }

// Errors that etcd does not have.
var (
	ErrMethod     = errors.New("v2 request of unknown method")
	ErrFull       = errors.New("the v2 store is full: delete v2 keys, or move them to the v3 API")
	ErrKeyTooLong = errors.New("the key is too long: the limits are " + strconv.Itoa(MaxKeyBytes) + " bytes and " + strconv.Itoa(MaxKeyDepth) + " levels")
	ErrWatchers   = errors.New("too many v2 watches are open: close some, or use another member")
)

// Error is a refused request. The store is unchanged.
type Error struct {
	Code  Code
	Cause string // usually the path at which the request failed
	Index uint64 // the store's index; 0 if the request did not reach the store
}

func (e *Error) Error() string { return e.Code.Error() + " (" + e.Cause + ")" }

// Unwrap returns the code.
func (e *Error) Unwrap() error { return e.Code }

// AppendJSON appends the error as a client sees it.
func (e *Error) AppendJSON(b []byte) []byte {
	b = strconv.AppendInt(append(b, `{"errorCode":`...), int64(e.Code), 10)
	b = appendString(append(b, `,"message":`...), e.Code.Error())
	if cause := strings.TrimPrefix(e.Cause, KeysDir); cause != "" {
		b = appendString(append(b, `,"cause":`...), cause)
	}
	return append(strconv.AppendUint(append(b, `,"index":`...), e.Index, 10), '}')
}
