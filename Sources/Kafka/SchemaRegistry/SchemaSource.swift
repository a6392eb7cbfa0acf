import Glibc
import Schemas
import Synchronization

/// A schema's text with the sources of its references: all the input that parsing needs.
///
/// Equal sources parse alike, so a result for one stays valid whatever else changes in the
/// registry.
final class SchemaSource: Hashable, Sendable {
    /// What the index keeps of a parsed schema.
    struct Summary {
        let fingerprints: [[UInt8]]
        let recordName: String?
        let warning: String?
    }

    static let longestChain = 100
    /// The bytes charged per schema in addition to its text.
    private static let overhead = 256

    let content: SchemaContent
    /// One for each of the content's references.
    let references: [SchemaSource]
    /// The longest chain of references below it.
    let height: Int
    /// With its references; exact only up to ``SchemaJob/smallBytes``.
    let size: Int
    /// Set by the first job that indexes it.
    let summary = Mutex<Result<Summary, RegistryError>?>(nil)
    private let textHash: Int

    init(_ content: SchemaContent, references: [SchemaSource]) {
        (self.content, self.references) = (content, references)
        height = references.map { $0.height + 1 }.max() ?? 0
        size =
            Self.overhead + content.text.utf8.count
            + Self.bytes(of: references, upTo: SchemaJob.smallBytes)
        var (text, hasher) = (content.text, Hasher())
        // Reads wait for this hash, so it covers only the length and the start of a large text.
        text.withUTF8 {
            hasher.combine($0.count)
            hasher.combine(
                bytes: UnsafeRawBufferPointer(
                    rebasing: UnsafeRawBufferPointer($0).prefix(SchemaJob.smallBytes)
                )
            )
        }
        for reference in references { hasher.combine(reference.textHash) }
        textHash = hasher.finalize()
    }

    var isSmall: Bool { size <= SchemaJob.smallBytes }

    /// The size of the sources and all their references, each counted once; counting stops beyond
    /// `limit`.
    static func bytes(of sources: [SchemaSource], upTo limit: Int = .max) -> Int {
        var (left, seen, bytes) = (sources, Set<ObjectIdentifier>(), 0)
        while bytes <= limit, let next = left.popLast() {
            guard seen.insert(ObjectIdentifier(next)).inserted else { continue }
            bytes += overhead + next.content.text.utf8.count
            left += next.references
        }
        return bytes
    }

    func hash(into hasher: inout Hasher) { hasher.combine(textHash) }

    static func == (a: SchemaSource, b: SchemaSource) -> Bool {
        a === b
            || a.textHash == b.textHash && a.content.type == b.content.type
                && a.references.elementsEqual(b.references, by: ===)
                && a.content.references.elementsEqual(b.content.references) {
                    sameBytes($0.name, $1.name) && sameBytes($0.subject, $1.subject)
                        && $0.target == $1.target
                } && sameBytes(a.content.text, b.content.text)
    }

    /// Strings are equal in all their Unicode forms, but schemas are not.
    private static func sameBytes(_ a: String, _ b: String) -> Bool {
        var (a, b) = (a, b)
        return a.withUTF8 { left in
            b.withUTF8 { right in
                guard left.count == right.count else { return false }
                guard let x = left.baseAddress, let y = right.baseAddress else { return true }
                return x == y || memcmp(x, y, left.count) == 0
            }
        }
    }
}
