import TestSupport
import Testing

@testable import Configuration

struct `A configuration file` {
    private func entries(_ text: String) throws -> [ConfigurationFile.Entry] {
        try ConfigurationFile(text, path: "test.toml").entries
    }

    @Test func `tables, dotted keys and quoted keys name the same setting`() throws {
        let text = """
            num.partitions = 3
            "data.dir" = "/a"
            [wal]
            total.bytes = "2GiB"
            profile = 'high'
            """
        try expectEqual(
            entries(text),
            [
                .init(key: "num.partitions", value: "3", line: 1),
                .init(key: "data.dir", value: "/a", line: 2),
                .init(key: "wal.total.bytes", value: "2GiB", line: 4),
                .init(key: "wal.profile", value: "high", line: 5),
            ]
        )
    }

    @Test func `arrays and arrays of tables are numbered`() throws {
        let text = """
            seeds = ["a", "b"]
            [[nodes]]
            id = 1
            [[nodes]]
            id = 2
            addr = "h:1"
            """
        try expectEqual(
            entries(text).map(\.key),
            [
                "seeds[0]", "seeds[1]", "nodes[0].id", "nodes[1].id", "nodes[1].addr",
            ]
        )
    }

    @Test func `every kind of value has its text`() throws {
        let text = """
            a = -7
            b = 1.5
            c = true
            d = 1979-05-27T07:32:00Z
            e = "ü\\n"
            """
        try expectEqual(
            entries(text).map(\.value),
            [
                "-7", "1.5", "true", "1979-05-27T07:32:00Z", "ü\n",
            ]
        )
    }

    @Test func `what is no TOML is refused with its place`() {
        let error = #expect(throws: ConfigurationError.self) {
            _ = try entries("a = 1\nb = \n")
        }
        expectEqual(error?.message.hasPrefix("test.toml:2:5: not TOML: "), true)
    }

    @Test func `a key twice is refused`() {
        let error = #expect(throws: ConfigurationError.self) {
            _ = try entries("a = 1\na = 2\n")
        }
        expectEqual(error?.message.hasPrefix("test.toml:2:"), true)
    }

    @Test(arguments: [
        "", "\u{0}", "[[[[[[[[", "a = \"", "= 3", "a.b.c = {d = [1, [2, {e = 3}]]}", "\u{feff}a=1",
    ])
    func `odd text is read or refused, never fatal`(_ text: String) {
        _ = try? entries(text)
    }

    @Test func `tables nested without end are refused`() {
        let text = "a = " + String(repeating: "[", count: 100_000)
        #expect(throws: ConfigurationError.self) { _ = try entries(text) }
    }

    @Test(arguments: [
        ("", "a.", "a = 1"), ("[", "a.", "a]"), ("[[", "a.", "a]]"), ("", "'a' . ", "a = 1"),
        ("x = {", "\"\".", "a = 1}"), ("a = ", "[", ""), ("a = ", "{a=", ""), ("a = ", "[{a=", ""),
        ("x = {y = \"\"\"q\"\"\"\", ", "a.", "a = 1}"), ("x = {y = '\\', ", "a.", "a = 1}"),
    ])
    func `nesting has a limit`(_ before: String, _ part: String, _ after: String) {
        let text = "# it's deep\n" + before + String(repeating: part, count: 200_000) + after
        let error = #expect(throws: ConfigurationError.self) { _ = try entries(text) }
        expectEqual(
            error?.message,
            "test.toml:2: keys, arrays or inline tables are nested more than 16 deep"
        )
    }

    @Test func `dots and brackets in strings and comments are no nesting`() throws {
        let noise = String(repeating: ".[{", count: 40)
        let key = Array(repeating: "k", count: 16).joined(separator: ".")
        let text = "\(key) = \"\\\"\(noise)\" # \(noise)\nb = '''\n'\(noise)'''"
        try expectEqual(entries(text).map(\.value), ["\"" + noise, "'" + noise])
    }

    @Test(arguments: ["test.toml", "test.properties"])
    func `keys and their number have limits`(_ path: String) throws {
        func failure(_ text: String) -> String? {
            #expect(throws: ConfigurationError.self) {
                _ = try ConfigurationFile(text, path: path)
            }?
            .message
        }
        let many = (0..<4096).map { "k\($0) = 1\n" }.joined()
        try expectEqual(ConfigurationFile(many, path: path).entries.count, 4096)
        expectEqual(failure(many + "more = 1"), "\(path): more than 4096 values")
        let long = String(repeating: "k", count: 257)
        expectEqual(failure("\n\(long) = 1"), "\(path):2: a key is longer than 256 bytes")
    }

    @Test(arguments: [
        ("[memory]\r\nbytes = 2GiB # two\r\n", "\"2GiB\""), ("a = True", "\"True\""),
        ("a = “low”", "\"low\""), ("a = C:\\data", "'C:\\data'"),
        ("ssl.key.password=hunter2", "the value"), ("KAFKA_SSL_PASSWORD=hunter2", "the value"),
        ("ssl.keystore.key=hunter2", "the value"),
    ])
    func `the error for a value without quotes asks for them`(_ text: String, _ example: String) {
        let error = #expect(throws: ConfigurationError.self) { _ = try entries(text) }
        expectEqual(error?.message.contains("; write \(example) in quotes"), true)
    }

    @Test func `byte order marks and Java's encoding are understood`() throws {
        let encodings: [[UInt8]] = [
            [0xef, 0xbb, 0xbf, 0x61, 0xc3, 0xa9], [0xff, 0xfe, 0x61, 0, 0xe9, 0],
            [0xfe, 0xff, 0, 0x61, 0, 0xe9], [0x61, 0xe9],
        ]
        for bytes in encodings {
            try expectEqual(TextFile.decode(bytes[...], path: "a.properties"), "aé")
        }
        for bytes in [[0x61, 0xe9], [0xff, 0xfe, 0x61]] as [[UInt8]] {
            #expect(throws: ConfigurationError.self) {
                try TextFile.decode(bytes[...], path: "a.toml")
            }
        }
    }

    @Test func `a missing file says so`() {
        let error = #expect(throws: ConfigurationError.self) {
            _ = try TextFile.read("/nowhere/chronik.toml")
        }
        expectEqual(error?.message, "/nowhere/chronik.toml: No such file or directory")
    }
}
