/// A setting that `--if-not-exists` leaves at another value than the command line asks for.
struct DifferingSetting {
    let name: String
    /// `nil` if the setting has no value, or does not exist.
    let present: String?
    let wanted: String
}

extension [DifferingSetting] {
    var names: Cell { .list(map { .name($0.name) }) }

    /// The result for a person; `subject` begins the sentence.
    func sentence(about subject: String) -> String {
        "\(subject) exists already"
            + (isEmpty ? "." : ", and differs in \(andList(map(\.name))).")
    }

    func warn(about subject: String, remedy: String, _ output: Output) {
        guard !isEmpty else { return }
        let parts = map { "\($0.name) is \($0.present ?? "not set"), not \($0.wanted)" }
        output.warn(
            "\(subject) exists with other settings, which stay: \(parts.joined(separator: "; ")). "
                + remedy
        )
    }
}
