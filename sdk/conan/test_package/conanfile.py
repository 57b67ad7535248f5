"""Builds and runs a program against the package."""

import os

from conan import ConanFile
from conan.tools.cmake import CMake, cmake_layout


class TenonTest(ConanFile):
    settings = "os", "arch", "compiler", "build_type"
    generators = "CMakeDeps", "CMakeToolchain"

    def requirements(self) -> None:
        self.requires(self.tested_reference_str)

    def layout(self) -> None:
        cmake_layout(self)

    def build(self) -> None:
        cmake = CMake(self)
        cmake.configure()
        cmake.build()

    def test(self) -> None:
        self.run(
            f"{os.path.join(self.cpp.build.bindir, 'app')} {self.dependencies['tenon'].ref.version}", env="conanrun"
        )
