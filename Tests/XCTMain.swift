import Testing
import XCTest

/// The entry point of the tests.
///
/// Without this file, the package manager indexes every test target to search it for XCTest cases.
/// There are none.
@main
enum TestRunner {
    static func main() async {
        if CommandLine.arguments.contains("swift-testing") {
            await Testing.__swiftPMEntryPoint() as Never
        }
        // `swift test` also runs XCTest.
        XCTMain([]) as Never
    }
}
