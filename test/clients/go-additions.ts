// What the Go examples of the LumeoFS document need to compile and run: imports, one missing function, and a `main` for
// the examples that are only functions.

export interface GoAddition {
  readonly name: string;
  /** Inserted after the package clause. */
  readonly imports: string;
  /** Appended to the example. */
  readonly functions: string;
  /** The expected output. */
  readonly says: string;
}

const mainThatCalls = (name: string) => `
func main() {
	c, err := client.NewClient(client.Config{MasterAddr: []string{"127.0.0.1:9000"}})
	if err == nil {
		err = ${name}(c, os.Args[0])
	}
	if err != nil {
		panic(err)
	}
}
`;

/** In the order of the document. */
export const goAdditions: readonly GoAddition[] = [
  {
    name: 'the first steps',
    imports: 'import "time"',
    functions: '',
    says: '文件内容: Hello LumeoFS\n',
  },
  {
    name: 'the whole example',
    imports: '',
    functions: '',
    says: '文件删除成功\n',
  },
  {
    name: 'the upload of a large file',
    imports: 'import ("context"; "fmt"; "io"; "os"; "path/filepath"; "github.com/lumeofs/lumeofs-go-sdk/client")',
    functions: mainThatCalls('uploadLargeFile'),
    says: '大文件上传成功: f_',
  },
  {
    name: 'the upload that resumes',
    imports: 'import ("context"; "os"; "path/filepath"; "github.com/lumeofs/lumeofs-go-sdk/client")',
    functions: `
func getFileSize(path string) int64 {
	stat, err := os.Stat(path)
	if err != nil {
		panic(err)
	}
	return stat.Size()
}
${mainThatCalls('resumableUpload')}`,
    says: '',
  },
];
