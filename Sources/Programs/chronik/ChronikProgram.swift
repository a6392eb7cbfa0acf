import Arguments
import Configuration
import Glibc
import Platform

/// The program from arguments to exit code.
enum ChronikProgram {
    static let commands = CommandNode.group(
        CommandSpec(
            "chronik",
            "Operates a Chronik cluster.",
            details: """
                Exit codes: 0 done; 1 failed or unhealthy; 64 a wrong command line; 69 no broker \
                reached; 77 authentication or authorization failed; 130 interrupted.

                Examples:

                  chronik dev
                  echo hello | chronik produce greetings
                  chronik consume greetings --since '1h ago'
                  chronik topic create orders -p 6 -c retention.ms=7d
                  chronik group lag -b kafka1.example.com
                  chronik cluster health --wait 1m

                The guides are installed in share/doc/chronik/guides, under /usr or /usr/local.
                """,
            sections: [.init("Output options", [Output.formatOption]), ConnectionKey.section]
        ),
        RecordCommands.all + ResourceCommands.all + SchemaCommands.all + ClusterCommands.all
            + TableCommands.all + LinkCommands.all + UndoCommands.all + ManifestCommands.all
            + LocalCommands.all
    )

    static func run(_ words: [String]) -> Never {
        let terminal = StandardStreams()
        let arguments: ParsedArguments
        do {
            switch try Program(commands.spec).parse(words) {
            case .run(let parsed): arguments = parsed
            case .print(let text):
                terminal.write(Array(text.utf8), to: .output)
                exit(0)
            }
        } catch {
            let explained = OtherTools.explain(error, in: words) ?? error.commandError
            fail(explained, on: Output(format: .table, terminal: terminal))
        }
        guard let command = commands.command(at: arguments.command[...]) else {
            preconditionFailure("\(arguments.command) was parsed, but is not a command")
        }
        JavaOptions.adoptKerberosConfiguration()
        let platform = RealPlatform(loopCount: 1)
        let context = CommandContext(
            arguments: arguments,
            environment: ProcessEnvironment.variables(),
            platform: platform,
            output: Output(format: arguments[Output.formatOption] ?? .table, terminal: terminal),
            interrupt: Interrupt()
        )
        platform.onTermination {
            if context.interrupt.deliver() { return }
            fail(CommandError(nil, exitCode: .interrupted), on: context.output)
        }
        _ = Task(executorPreference: context.loop) {
            do {
                try await command.run(context)
            } catch {
                fail(error, on: context.output)
            }
            context.output.endProgress()
            _exit(0)
        }
        while true { pause() }
    }

    /// Reports the error and exits without exit handlers: nothing is buffered, and other threads
    /// may be inside libraries.
    private static func fail(_ error: any Error, on output: Output) -> Never {
        let error = CommandError(error)
        output.report(error)
        _exit(error.exitCode.rawValue)
    }
}
