import Platform

/// The result of one check.
struct Finding: Equatable {
    enum Status: String {
        case ok, skipped, warning, failed
    }

    let status: Status
    let check: String
    let detail: String
    let remedy: String?

    init(_ status: Status, _ check: String, _ detail: String, remedy: String? = nil) {
        self.status = status
        self.check = check
        self.detail = detail
        self.remedy = status == .ok ? nil : remedy
    }

    init(_ status: Status, _ check: String, _ error: CommandError) {
        self.init(status, check, error.message ?? "failed", remedy: error.remedy)
    }
}

/// For people, each remedy is on a line of its own below its finding.
struct Findings: Printable {
    let all: [Finding]

    var text: String {
        let lines = all.flatMap { finding in
            [[finding.status.rawValue, "\(finding.check): \(finding.detail)"]]
                + (finding.remedy.map { [["", "remedy: \($0)"]] } ?? [])
        }
        return Table.aligned(lines, [false, false])
    }

    var json: JSONValue {
        Table(
            ["status", "check", "detail", "remedy"],
            rows: all.map { [$0.status.rawValue, $0.check, $0.detail, $0.remedy].map(Cell.text) }
        ).json
    }
}
