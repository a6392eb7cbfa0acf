import CConsoleFiles

/// The files of the folder `console` and the runbooks, as the admin port serves them.
package enum ConsoleAssets {
    package struct File: Sendable {
        package let contentType: String
        package let text: String
    }

    /// By request path: `index.html` is at `/`, and every other file at `/console/NAME`.
    package static let files: [String: File] = Dictionary(
        uniqueKeysWithValues: (0..<console_file_count()).map { index in
            let file = console_file_at(index)
            let name = String(cString: file.name)
            return (
                name == "index.html" ? "/" : "/console/\(name)",
                File(contentType: contentType(of: name), text: String(cString: file.text))
            )
        }
    )

    /// The text of docs/operate/runbooks.md.
    package static var runbooks: String { files["/console/runbooks.md"]?.text ?? "" }

    private static func contentType(of name: String) -> String {
        switch name.split(separator: ".").last {
        case "html": "text/html; charset=utf-8"
        case "css": "text/css; charset=utf-8"
        case "js": "text/javascript; charset=utf-8"
        case "json": "application/json"
        case "md": "text/plain; charset=utf-8"
        case "svg": "image/svg+xml"
        default: preconditionFailure("console/\(name) has no known content type")
        }
    }
}
