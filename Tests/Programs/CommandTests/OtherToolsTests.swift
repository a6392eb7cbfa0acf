import Arguments
import TestSupport
import Testing

@testable import chronik

struct OtherToolsTests {
    private let program = Program(ChronikProgram.commands.spec)

    @Test func `every hint names commands and options that exist`() {
        for hint in OtherTools.hints {
            let pieces = hint.advice.split(separator: "`", omittingEmptySubsequences: false)
            for (index, quoted) in pieces.enumerated() where index % 2 == 1 {
                let words = quoted.split(separator: " ").map(String.init)
                let isWhole = words.first == "chronik"
                let line = isWhole ? Array(words.dropFirst()) : hint.scope + words
                for failure in program.read(line).errors {
                    switch failure {
                    // Placeholders stand for the values.
                    case .invalidValue, .missingArgument: break
                    case .missingCommand: expectTrue(!isWhole, "\(quoted)")
                    default: Issue.record("\(quoted): \(failure)")
                    }
                }
            }
        }
    }

    @Test func `every spelling leads to its hint`() {
        for hint in OtherTools.hints {
            for spelling in hint.spellings {
                let words = hint.scope + spelling + ["?"]
                let error = #expect(throws: UsageError.self) { try program.parse(words) }
                let explained = error.flatMap { OtherTools.explain($0, in: words) }
                expectEqual(explained?.remedy, hint.advice, "\(words)")
            }
        }
    }
}
