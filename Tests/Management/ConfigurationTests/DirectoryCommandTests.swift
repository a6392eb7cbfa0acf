import TestSupport
import Testing

@testable import Configuration

struct DirectoryCommandTests {
    private func parse(_ arguments: String...) throws -> DirectoryCommand {
        let invocation = try CommandLineParser.parse(
            arguments: arguments,
            environment: ["CHRONIK_DATA_DIR": "/from/variable"],
            version: "1"
        )
        guard case .directory(let command) = invocation else {
            throw ConfigurationError("another command")
        }
        return command
    }

    @Test func `only repair with apply changes anything`() throws {
        try expectEqual(parse("inspect").action, .inspect)
        try expectEqual(parse("repair", "--json").action, .planRepair)
        try expectEqual(parse("--apply", "repair").action, .applyRepair)
    }

    @Test func `the directory is found as for a start`() throws {
        try expectEqual(parse("inspect").configuration.dataDirectory, "/from/variable")
        let command = try parse("repair", "--data-dir", "/d", "--peers", "2@localhost:1", "--json")
        expectEqual(command.configuration.dataDirectory, "/d")
        expectTrue(command.hasPeers)
        expectTrue(command.printsJSON)
    }

    @Test(arguments: [
        ("inspect", "--apply", "unknown flag --apply"),
        ("standalone", "--json", "unknown flag --json"),
        ("repair", "--apply=false", "--apply takes no value"),
    ])
    func `an option of another command is refused`(command: String, option: String, why: String) {
        let error = #expect(throws: ConfigurationError.self) { try parse(command, option) }
        expectEqual(error?.errors, [why])
    }
}
