import Arguments
import Schemas
import TestSupport
import Testing

@testable import chronik

struct SchemaCommandTests {
    private func difference(_ old: String, _ new: String) -> [String] {
        SchemaText.difference(from: old.utf8.map { [$0] }, to: new.utf8.map { [$0] }).map {
            String(decoding: $0, as: UTF8.self)
        }
    }

    @Test func distantChangesAreSeparateHunks() {
        #expect(difference("abc", "abc").isEmpty)
        expectEqual(
            difference("abcdefghijkl", "aXYcdefghijk"),
            [
                "@@ -1,5 +1,6 @@", " a", "-b", "+X", "+Y", " c", " d", " e",
                "@@ -9,4 +10,3 @@", " i", " j", " k", "-l",
            ]
        )
    }

    @Test func aLongChangeReplacesAllItsLines() {
        let middle = String(repeating: "m", count: 2_000)
        let lines = difference("a\(middle)b", "c\(middle)d")
        #expect((lines.first, lines.count) == ("@@ -1,2002 +1,2002 @@", 4_005))
    }

    @Test func aSubjectMayContainColons() {
        expectEqual(SchemaName.versioned(":.eu:orders"), .subject(":.eu:orders", version: nil))
        expectEqual(SchemaName.versioned("a:1:2"), .subject("a:1", version: 2))
        expectEqual(SchemaName.versioned("42:latest"), .subject("42", version: nil))
    }

    @Test func `a context goes before an id or a subject`() {
        let parse = SchemaName.kind.parse
        expectEqual(parse(":.eu:7"), SchemaName(.id(7), in: ".eu"))
        expectEqual(parse(":.eu:7:2"), .subject(":.eu:7", version: 2))
        expectNil(parse(":.eu:"))
        expectEqual(SchemaName.versioned(":.eu:7"), .subject(":.eu:7", version: nil))
    }

    @Test(arguments: [
        ("plugin.api.Token", "s", "[redacted]"), ("ssl.keystore.key", "s", "[redacted]"),
        ("object.store.access.key.id", "s", "[redacted]"), ("raft.secret.file", "/s", "/s"),
        ("a.url", "https://u:s@host/keys?s", "https://[redacted]@host/keys?[redacted]"),
        ("listeners", "SSL://a:1,SSL://b:2", "SSL://a:1,SSL://b:2"),
    ])
    func aBundleHasNoSecretOfAConfiguration(key: String, value: String, shown: String) {
        expectEqual(Redaction.value(value, of: key), shown)
    }
}
