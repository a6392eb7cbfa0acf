import Arguments
import HTTP
import KafkaMessages
import Platform

enum DoctorCommand: Command {
    private static let directory = Option(
        "--data-dir",
        .path("DIR"),
        "A node's data directory on this machine; also checks its disk and this machine's limits."
    )

    static let spec = CommandSpec(
        "doctor",
        "Checks the listeners as a client sees them, the clocks, the disk and the limits.",
        details:
            "Every finding comes with its remedy. Exits with 1 if a check failed; warnings leave it at 0.",
        parameters: [directory]
    )

    static func run(_ context: CommandContext) async throws {
        let options = try ConnectionOptions(context)
        let listeners = try ListenerCheck(options, of: context.target, on: context.loop)
        var (findings, cluster) = await listeners.checkBootstrap()
        if let cluster {
            findings += await listeners.checkBrokers(of: cluster)
            do {
                let admin = try AdminClient(context)
                do {
                    let members = try await admin.get("admin/cluster/members")
                    findings += try await listeners.checkOthers(in: members, of: cluster)
                } catch let mismatch as AdminLocator.Mismatch {
                    findings.append(Finding(.failed, "admin port", mismatch.commandError))
                } catch {
                    findings.append(Finding(.skipped, "other listeners", CommandError(error)))
                }
                findings += try await ClockCheck.findings(
                    at: admin.locator.knownURLs,
                    options,
                    output: context.output,
                    on: context.platform
                )
            } catch {
                findings += ["other listeners", "clock"].map {
                    Finding(.skipped, $0, CommandError(error))
                }
            }
        }
        findings += await machine(context)
        context.output.print(Findings(all: findings))
        if findings.contains(where: { $0.status == .failed }) { throw CommandError(nil) }
    }

    private static func machine(_ context: CommandContext) async -> [Finding] {
        guard let path = context.arguments[directory] else {
            return [
                Finding(
                    .skipped,
                    "disk and limits",
                    "no directory given",
                    remedy: "run this on a node, with --data-dir"
                )
            ]
        }
        let worker = context.platform.makeWorker(name: "disk")
        defer { worker.stop() }
        return await worker.run { MachineCheck.findings(directory: path, on: context.platform) }
    }
}
