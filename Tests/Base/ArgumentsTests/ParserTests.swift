import Arguments
import Platform
import TestSupport
import Testing

enum Sample {
    static let name = Positional(.name("TOPIC"), "The topic.")
    static let more = Positional(.integer(-5...5), count: .any, "Numbers.")
    static let partitions = Option("--partitions", short: "-p", .integer(1...9), "Partitions [1].")
    static let config = Option("--config", .pair, "A setting; it's `key=value`.")
    static let secret = Option("--pin", .integer(0...9), isSecret: true, "A secret.")
    static let brokers = Option("--brokers", ValueKind.address.list, "Brokers.")
    static let mode = Option("--mode", .choice(["fast": 1, "safe": 2]), "The mode.")
    static let all = Flag("--all", "Everything.")

    static let program = Program(
        CommandSpec(
            "tool",
            "A tool.",
            parameters: [brokers],
            subcommands: [
                CommandSpec(
                    "topic",
                    "Topics.",
                    subcommands: [
                        CommandSpec(
                            "create",
                            "Create one.",
                            details: ".begins with a dot\n\n    tool topic create a",
                            parameters: [name, more, partitions, config, secret, mode]
                        ),
                        CommandSpec("list", "List them.", parameters: [all]),
                    ]
                )
            ]
        ),
        version: "1.2.3"
    )

    static func request(_ line: String) throws(UsageError) -> Program.Request {
        try program.parse(line.split(separator: " ").map(String.init))
    }

    static func parse(_ line: String) throws -> ParsedArguments {
        guard case .run(let parsed) = try request(line) else { throw CancellationError() }
        return parsed
    }

    static func text(_ line: String) throws -> String {
        guard case .print(let text) = try request(line) else { throw CancellationError() }
        return text
    }
}

struct `Reading a command line` {
    @Test(arguments: [
        "topic create a -p 3", "topic create --partitions=3 a", "--partitions 3 topic create a",
        "topic -p=3 create a", "topic create a -p 1 -p 3",
    ])
    func `an option may stand anywhere, and the last wins`(line: String) throws {
        let parsed = try Sample.parse(line)
        expectEqual(parsed.command, ["topic", "create"])
        expectTrue(parsed[Sample.name] == "a" && parsed[Sample.partitions] == 3)
    }

    @Test func `a value may be the name of a command`() throws {
        try expectEqual(Sample.parse("topic create list")[Sample.name], "list")
    }

    @Test func `negative numbers and words after two dashes are no options`() throws {
        let parsed = try Sample.parse("topic create -- --help -1 2")
        expectEqual(parsed[Sample.name], "--help")
        expectEqual(parsed.all(Sample.more), [-1, 2])
        try expectEqual(Sample.parse("topic create - -3").all(Sample.more), [-3])
    }

    @Test func `repeated and inherited options keep their order`() throws {
        let parsed = try Sample.parse("topic create a --config b=c=d --config=e= --brokers x:1,y:2")
        expectEqual(parsed.all(Sample.config).map { "\($0.key) \($0.value)" }, ["b c=d", "e "])
        expectEqual(parsed[Sample.brokers]?.map(\.port), [1, 2])
    }

    @Test(arguments: [
        ("", "no command given; expected one of topic"),
        ("topic", "no command given; expected one of create, list"),
        ("topic craete", "unknown command craete; did you mean create?"),
        ("topic create", "TOPIC is missing"),
        ("topic list x", "unexpected argument x"),
        ("topic list --al", "unknown flag --al; did you mean --all?"),
        ("topic list --all=1", "--all takes no value"),
        ("topic list -p 1", "-p is for topic create, not for topic list"),
        ("topic create a -p --all", "-p needs a value: -p N"),
        ("topic create a -p 10", "-p is '10'; expected a whole number from 1 to 9"),
        ("topic create a --mode=", "--mode is ''; expected fast or safe"),
        ("topic create a --pin 1234", "--pin is not valid; expected a whole number from 0 to 9"),
    ])
    func `a wrong one is explained`(line: String, reason: String) {
        let error = #expect(throws: UsageError.self) { try Sample.request(line) }
        expectEqual(error?.description, reason)
    }

    @Test func `help and version are given despite errors`() throws {
        let help = try Sample.text("topic create --nonsense -h")
        expectTrue(help.hasPrefix("Usage: tool topic create TOPIC [N...] [options]\n"))
        expectContains(help, "  --partitions, -p N  ")
        expectContains(help, "  --brokers ")
        try expectEqual(Sample.text("-V"), "tool 1.2.3\n")
    }
}
