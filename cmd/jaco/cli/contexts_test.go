package cli

import (
	"strings"
	"testing"
)

func TestParseEditedContextFile(t *testing.T) {
	const valid = "{\r\n\"current\": \"prod\"\r\n}\r\n"
	for name, tt := range map[string]struct{ text, wantErr string }{
		"byte order mark": {text: "\ufeff" + valid},
		"UTF-16":          {text: "\xff\xfe" + strings.Join(strings.Split(valid, ""), "\x00") + "\x00"},
		"comment":         {"{\n// production\n}\n", "line 2 is not valid JSON"},
		"truncated":       {"{\n\"current\":\n", "line 2 is not valid JSON"},
		"empty":           {"\n", "the file is empty"},
	} {
		var f contextFile
		err := f.parse([]byte(tt.text))
		if tt.wantErr == "" && (err != nil || f.Current != "prod") {
			t.Errorf("%s: current context %q, error %v", name, f.Current, err)
		}
		if tt.wantErr != "" && (err == nil || !strings.Contains(err.Error(), tt.wantErr)) {
			t.Errorf("%s: error %v, want %q", name, err, tt.wantErr)
		}
	}
}
