import S3
import TestSupport
import Testing

@testable import Configuration

struct RestoreCommandTests {
    private func parse(_ line: String, environment: [String: String] = [:]) throws -> RestoreCommand
    {
        let invocation = try CommandLineParser.parse(
            arguments: line.split(separator: " ").map(String.init),
            environment: environment,
            version: "1"
        )
        guard case .restore(let command) = invocation else {
            throw ConfigurationError("another command")
        }
        return command
    }

    @Test func `only a command without list and dry run prepares anything`() throws {
        try expectEqual(parse("restore --from file:///b").action, .prepare(point: nil))
        try expectEqual(
            parse("--point=1-2 restore --from=file:///b").action,
            .prepare(point: "1-2")
        )
        try expectEqual(parse("restore --from file:///b --dry-run").action, .plan(point: nil))
        try expectEqual(parse("restore --from file:///b --list").action, .list)
    }

    @Test func `the store is found as for a start, unless the option names it`() throws {
        let environment = ["CHRONIK_OBJECT_STORE_URL": "file:///variable"]
        let urls = try ["restore", "restore --from file:///option"].map {
            try parse($0, environment: environment).configuration.objectStore.url?.description
        }
        expectEqual(urls, ["file:///variable", "file:///option"])
    }

    @Test(arguments: [
        ("restore", "restore needs --from URL"),
        ("restore --from", "--from needs a value"),
        ("restore --from http://b", "--from"),
        ("restore --from file:///b --point", "--point needs a value"),
        ("restore --from file:///b --list --point 1-2", "--list shows all"),
        ("restore --from file:///b --dry-run=false", "--dry-run takes no value"),
        ("restore --from file:///b --dryrun", "--dry-run"),
        ("restore --from file:///b --apply", "unknown flag --apply"),
        ("standalone --from file:///b", "unknown flag --from"),
    ])
    func `wrong options are refused`(line: String, why: String) {
        let error = #expect(throws: ConfigurationError.self) { try parse(line) }
        expectEqual(error?.message.contains(why), true, "\(error?.message ?? "")")
    }
}
